//! Jobs that are declared in code, with their result type and default options.

use std::marker::PhantomData;
use std::ops::Deref;
use std::pin::Pin;

use raftsman_protocol::Payload;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ClientError, JobClient, JobHandle, JobRef, Submit};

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
}

impl<T> Enqueue<T> {
    /// Sets further options, which override the job's defaults.
    pub fn with(self, options: impl FnOnce(Submit) -> Submit) -> Enqueue<T> {
        Enqueue { submit: options(self.submit), ..self }
    }

    /// Returns the job as the text for an outbox, instead of submitting it.
    ///
    /// # Errors
    /// See [`Submit::outbox_json`].
    pub fn outbox_json(self) -> Result<String, ClientError> {
        self.submit.outbox_json()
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
