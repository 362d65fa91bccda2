//! Finds and validates the requests of a job and its steps.

use super::{HTTP_KIND, HttpRequest};
use crate::{Children, FieldError, JobSpec, Kind, Workflow};

const SECRET_REQUEST_IS_INVALID: &str = "is an invalid request; the reason could quote the secret payload, so check it in a dry run without secret_payload";

impl Kind {
    /// Whether this is [`HTTP_KIND`].
    pub fn is_http(&self) -> bool {
        self.as_str() == HTTP_KIND
    }
}

impl JobSpec {
    /// Validates the requests of the job and its steps. [`JobSpec::check`] does not, because the state machine calls it
    /// and must not depend on the rules of one release.
    #[doc(hidden)]
    pub fn request_errors(&self) -> Vec<FieldError> {
        let mut errors = match &self.extension.workflow {
            Some(steps) => steps.request_errors(),
            // Each trigger of an on-demand job can bring its own request.
            None if !self.kind.is_http() || (self.extension.on_demand && self.payload.is_empty()) => {
                Vec::new()
            }
            None => payload_error(&self.payload).into_iter().collect(),
        };
        // An error can quote the request, and an update or a dry run may have taken that from the stored job.
        if self.extension.secret_payload {
            for error in &mut errors {
                *error = FieldError::new(error.field.clone(), SECRET_REQUEST_IS_INVALID);
            }
        }
        errors
    }
}

impl Workflow {
    /// Validates the requests that the steps have as their own payload. The worker validates those that come from
    /// elsewhere, such as an item.
    #[doc(hidden)]
    pub fn request_errors(&self) -> Vec<FieldError> {
        let mut errors = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            let has_items = matches!(step.fan_out.children, Children::ItemsFrom(_) | Children::EachItem);
            let found: Vec<FieldError> = match (&step.workflow, &step.kind, &step.payload) {
                (Some(nested), ..) => nested.request_errors(),
                (None, Some(kind), Some(payload)) if kind.is_http() && !has_items => {
                    payload_error(payload).into_iter().collect()
                }
                (None, ..) => Vec::new(),
            };
            errors.extend(found.into_iter().map(|error| error.under(&format!("steps[{index}]"))));
        }
        errors
    }
}

fn payload_error(payload: &[u8]) -> Option<FieldError> {
    let error = HttpRequest::parse(payload).err()?;
    let problem =
        if error.field.is_empty() { error.problem } else { format!("is an invalid request: {error}") };
    Some(FieldError::new("payload", problem))
}
