//! Rejects the ids of more than 64 characters until every JobTracker can store them. Earlier releases report such an id as an
//! invalid field, so the error keeps that form.

use raftsman_domain::{FieldError, RequestId, TaskId, level};
use raftsman_state_machine::StateMachine;
use raftsman_state_machine::schema::command::RequestKey;
use tonic::Status;

use super::backend::Backend;
use super::handler_support::{invalid_argument, require_level};

pub(crate) fn check_request_key(tracker: &dyn Backend, key: &RequestKey) -> Result<(), Status> {
    match key {
        RequestKey::Id { id, .. } if id.level() > 0 => {
            if tracker.is_being_created() {
                return require_level(tracker, id.level(), "long request ids");
            }
            if tracker.with_state(StateMachine::feature_level) >= id.level() {
                return Ok(());
            }
            let error = too_long("idempotency.request_id", id.as_str(), RequestId::SHORT_CHARS_MAX);
            Err(invalid_argument(vec![error]))
        }
        RequestKey::Id { .. } | RequestKey::None | RequestKey::Session { .. } => Ok(()),
    }
}

pub(crate) fn task_id_error(id: &TaskId, feature_level: u32) -> Option<FieldError> {
    (id.level() > feature_level).then(|| too_long("task_id", id.as_str(), TaskId::SHORT_CHARS_MAX))
}

fn too_long(field: &'static str, id: &str, chars_max: usize) -> FieldError {
    let (chars, needed) = (id.chars().count(), level::LONG_IDS);
    let problem = format!(
        "has {chars} characters; at most {chars_max} are allowed below feature level {needed}, so shorten it, or upgrade all \
         JobTrackers and run `raftsman cluster finish-upgrade`"
    );
    FieldError::new(field, problem)
}
