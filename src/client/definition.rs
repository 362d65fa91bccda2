//! Jobs and schedules that are declared in code: a job's result type and default options, and the registration of schedules.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::ops::Deref;
use std::pin::Pin;

use futures_util::{StreamExt as _, stream};
use raftsman_connection::Backoff;
use raftsman_domain::{FieldError, OnConflict};
use raftsman_protocol::{Payload, RpcError, pb};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ClientError, JobClient, JobHandle, JobRef, Submit};

/// How many schedules are registered at a time.
const REGISTRATIONS_MAX: usize = 16;

/// A payload type that also declares its result type and its default options. Submit it with [`JobClient::enqueue`].
pub trait Job: Payload {
    /// The type that the job's runner returns.
    type Output: Serialize + DeserializeOwned;

    /// Sets the options that every submit of this job starts with. They can depend on the payload, as a gate key does.
    fn defaults(&self, job: Submit) -> Submit {
        job
    }
}

/// A [`Job`] that has not been submitted yet. Await it to submit it, or convert it to a [`Submit`].
#[derive(Debug)]
#[must_use = "the job is not submitted until this is awaited"]
pub struct Enqueue<T> {
    submit: Submit,
    output: PhantomData<fn() -> T>,
}

/// The handle of a [`Job`] whose result is a `T`. It has all methods of [`JobHandle`].
#[derive(Clone, Debug)]
pub struct TypedHandle<T> {
    handle: JobHandle,
    output: PhantomData<fn() -> T>,
}

impl JobClient {
    /// Prepares a job with its default options. Await the returned value to submit the job.
    pub fn enqueue<J: Job>(&self, job: J) -> Enqueue<J::Output> {
        Enqueue { submit: job.defaults(Submit::typed(self.clone(), &job)), output: PhantomData }
    }

    /// Creates or replaces cron and repeat jobs, each named by its task id. An identical schedule is left alone and a
    /// suspended one stays suspended, so every replica of an application can call this at every start. It keeps trying
    /// while the cluster is unavailable.
    ///
    /// # Errors
    /// If a job has no task id or is not periodic, if two have the same name, or if one is invalid or rejected, as a
    /// schedule past its end is. In the last two cases, the error names the first such job and the others are registered.
    pub async fn register_schedules(
        &self,
        schedules: impl IntoIterator<Item = impl Into<Submit>>,
    ) -> Result<Vec<JobHandle>, ClientError> {
        let schedules: Vec<Submit> = schedules.into_iter().map(Into::into).collect();
        check_schedules(&schedules)?;
        let results: Vec<_> =
            stream::iter(schedules).map(register).buffered(REGISTRATIONS_MAX).collect().await;
        results.into_iter().collect()
    }
}

fn check_schedules(schedules: &[Submit]) -> Result<(), FieldError> {
    let mut names = BTreeSet::new();
    for pb::Job { kind, node_group, task_id, schedule, .. } in schedules.iter().map(Submit::job) {
        if task_id.is_empty() {
            return Err(FieldError::new(
                "task_id",
                format!("is missing in a schedule of kind {kind}; set it to a stable name"),
            ));
        }
        if !matches!(schedule, Some(pb::job::Schedule::Cron(_) | pb::job::Schedule::Repeat(_))) {
            return Err(FieldError::new(
                "schedule",
                format!("is missing in {task_id}; call `cron` or `repeat`"),
            ));
        }
        if !names.insert((node_group, task_id)) {
            return Err(FieldError::new("task_id", format!("{task_id} names two schedules; rename one")));
        }
    }
    Ok(())
}

async fn register(schedule: Submit) -> Result<JobHandle, ClientError> {
    let schedule = schedule.on_conflict(OnConflict::Replace);
    let mut backoff = Backoff::seeded(fastrand::u64(..));
    loop {
        // A request id bypasses the FailStore, from which an old definition could later replace a newer one.
        let request_id = format!("schedule-{:032x}", fastrand::u128(..));
        match schedule.clone().request_id(request_id).await {
            Err(error) if error.reason().is_some_and(|reason| reason.is_retryable()) => {
                raftsman_log::warn!(%error, task_id = schedule.job().task_id, "failed to register a schedule; retrying");
                tokio::time::sleep(backoff.next_delay()).await;
            }
            result => return result.map_err(|error| name_schedule(error, &schedule.job().task_id)),
        }
    }
}

fn name_schedule(mut error: ClientError, name: &str) -> ClientError {
    if let ClientError::Refused(RpcError { message: text, .. })
    | ClientError::Wrong(FieldError { problem: text, .. }) = &mut error
    {
        *text = format!("{text} (in the schedule {name})");
    }
    error
}

impl<T> Enqueue<T> {
    /// Sets further options, which override the job's defaults.
    pub fn with(self, options: impl FnOnce(Submit) -> Submit) -> Enqueue<T> {
        Enqueue { submit: options(self.submit), ..self }
    }
}

impl<T> From<Enqueue<T>> for Submit {
    fn from(enqueue: Enqueue<T>) -> Submit {
        enqueue.submit
    }
}

impl<T: 'static> IntoFuture for Enqueue<T> {
    type Output = Result<TypedHandle<T>, ClientError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(TypedHandle { handle: self.submit.await?, output: PhantomData }) })
    }
}

impl<T: DeserializeOwned> TypedHandle<T> {
    /// Waits until the job has finished, and returns its result.
    ///
    /// # Errors
    /// See [`JobHandle::result`].
    pub async fn result(&self) -> Result<T, ClientError> {
        self.handle.result().await
    }
}

impl<T> From<&TypedHandle<T>> for JobRef {
    fn from(job: &TypedHandle<T>) -> JobRef {
        JobRef::from(&job.handle)
    }
}

impl<T> Deref for TypedHandle<T> {
    type Target = JobHandle;

    fn deref(&self) -> &JobHandle {
        &self.handle
    }
}
