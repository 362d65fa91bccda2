//! JobClients that receive feedback through the SDK. Their handlers record each item, and some handlers fail
//! at first.

use std::path::Path;
use std::sync::Arc;

use raftsman::JobClient;
use raftsman::client::Feedback;
use tokio::sync::watch;

use crate::history::format::ReceivedFeedback;
use crate::history::recorder::Recorder;
use crate::host::network::enter;

/// The client group that receives the feedback.
pub(crate) const FEEDBACK_GROUP: &str = "listeners";
/// The handler fails at first for one run in this many. For half of those runs it fails twice.
const FAILS_ONE_IN: u64 = 4;

/// One JobClient that receives feedback in a client namespace.
pub(crate) struct FeedbackListener {
    pub(crate) host: &'static str,
    pub(crate) namespace: String,
    /// The JobTrackers' addresses, separated by commas.
    pub(crate) addresses: String,
    pub(crate) access: raftsman::Access,
}

/// Creates the recorder that all listeners share.
///
/// # Errors
/// If the file cannot be created.
pub(crate) fn record(run_dir: &Path) -> anyhow::Result<Arc<Recorder>> {
    Recorder::create(&run_dir.join("heard.jsonl")).map(Arc::new)
}

impl FeedbackListener {
    /// Receives feedback on a new thread until `stop` becomes true.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub(crate) fn start(
        self,
        record: &Arc<Recorder>,
        stop: watch::Receiver<bool>,
    ) -> anyhow::Result<std::thread::JoinHandle<anyhow::Result<()>>> {
        let record = Arc::clone(record);
        let thread = std::thread::Builder::new().name(format!("listener-{}", self.host));
        Ok(thread.spawn(move || self.listen(&record, stop))?)
    }

    fn listen(self, record: &Arc<Recorder>, mut stop: watch::Receiver<bool>) -> anyhow::Result<()> {
        enter(&self.namespace)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (host, record) = (self.host, Arc::clone(record));
        runtime.block_on(async {
            let builder = JobClient::builder()
                .addresses(self.addresses)
                .access(self.access)
                .identity(format!("listener-{host}"));
            let listen = builder
                .open()?
                .listen(FEEDBACK_GROUP, move |feedback| std::future::ready(handle(host, &record, &feedback)));
            // An aborted test run drops the sender, which also stops the listener.
            let until = async { drop(stop.wait_for(|stop| *stop).await) };
            Ok(listen.run_until(until).await?)
        })
    }
}

fn handle(host: &str, record: &Recorder, feedback: &Feedback) -> Result<(), String> {
    let message = feedback.message();
    let hash = xxhash_rust::xxh3::xxh3_64(message.run_id.as_bytes());
    let fails =
        hash.is_multiple_of(FAILS_ONE_IN) && u64::from(message.attempt) <= 1 + hash / FAILS_ONE_IN % 2;
    record.append(|t| ReceivedFeedback {
        t,
        client: host.into(),
        run: message.run_id.clone(),
        job: message.task_id.clone(),
        state: message.state().as_str_name().into(),
        attempt: message.attempt,
        ok: !fails,
    });
    if fails { Err("the handler fails as planned".into()) } else { Ok(()) }
}
