//! Counts, pauses and empties node groups.

use pb::node_service_client::NodeServiceClient;
use raftsman_connection::MESSAGE_BYTES_MAX;
use raftsman_domain::NodeGroup;
use raftsman_protocol::pb;

use crate::{CallChannel, ClientError, JobClient};

/// A node group, which other libraries call a queue. It does not have to exist.
///
/// ```no_run
/// # async fn example(client: raftsman::JobClient) -> Result<(), raftsman::ClientError> {
/// let emails = client.group("emails");
/// if emails.counts().await?.ready > 10_000 {
///     emails.pause("the provider is down").await?;
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[doc(alias = "Queue")]
pub struct Group {
    client: JobClient,
    name: String,
}

fn nodes(via: CallChannel) -> NodeServiceClient<CallChannel> {
    NodeServiceClient::new(via).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl JobClient {
    /// Selects a node group, without calling the cluster.
    #[doc(alias = "queue")]
    pub fn group(&self, name: impl Into<String>) -> Group {
        Group { client: self.clone(), name: name.into() }
    }

    /// Lists all node groups with their pauses, TaskTrackers and counts.
    ///
    /// # Errors
    /// If the cluster is unavailable, or the token is limited to some node groups.
    #[doc(alias = "queues")]
    pub async fn groups(&self) -> Result<Vec<pb::NodeGroup>, ClientError> {
        let request = pb::ListNodeGroupsRequest::default();
        let response = self.read(request, async |via, request| nodes(via).list_node_groups(request).await);
        Ok(response.await?.node_groups)
    }
}

impl Group {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the numbers of runs in each state. They are all 0 for a group that has had no jobs.
    ///
    /// # Errors
    /// If the name is invalid or the cluster is unavailable.
    #[doc(alias("get_job_counts", "len", "size"))]
    pub async fn counts(&self) -> Result<pb::JobCounts, ClientError> {
        Ok(self.client.count_jobs(&self.checked_name()?).await?.total.unwrap_or_default())
    }

    /// Returns the TaskTrackers that are online.
    ///
    /// # Errors
    /// If the name is invalid or the cluster is unavailable.
    pub async fn workers(&self) -> Result<Vec<pb::Node>, ClientError> {
        let mut request = pb::ListNodesRequest {
            r#type: pb::NodeType::Tasktracker.into(),
            node_group: self.checked_name()?,
            online_only: true,
            page_size: i32::MAX,
            ..Default::default()
        };
        let mut workers = Vec::new();
        loop {
            let list = async |via, request| nodes(via).list_nodes(request).await;
            let page = self.client.read(request.clone(), list).await?;
            workers.extend(page.nodes);
            if page.next_page_token.is_empty() {
                return Ok(workers);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Stops dispatching the group's runs, and returns false if it was already paused. Running jobs continue. It requires
    /// the operator role.
    ///
    /// # Errors
    /// If the cluster rejects the request or is unavailable.
    pub async fn pause(&self, reason: &str) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let (node_group, reason) = (self.name.clone(), reason.to_owned());
            let request = pb::PauseGroupRequest { node_group, reason, idempotency, ..Default::default() };
            async move { nodes(via).pause_group(request).await }
        };
        Ok(self.client.mutate(call).await?.changed)
    }

    /// Ends a pause, and returns false if the group was not paused. It requires the operator role.
    ///
    /// # Errors
    /// If the cluster rejects the request or is unavailable.
    pub async fn resume(&self) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let request = pb::ResumeGroupRequest { node_group: self.name.clone(), idempotency };
            async move { nodes(via).resume_group(request).await }
        };
        Ok(self.client.mutate(call).await?.changed)
    }

    /// Cancels the one-shot jobs that have never started, and returns their number. Schedules, on-demand jobs, retries,
    /// parked runs, steps and jobs that are submitted during the call stay.
    ///
    /// # Errors
    /// If the cluster rejects the request or is unavailable. The jobs are cancelled in batches, so some may have been
    /// cancelled already; call again for the rest.
    #[doc(alias("empty", "drain", "purge", "flush", "obliterate"))]
    pub async fn cancel_waiting(&self, reason: &str) -> Result<u64, ClientError> {
        let (mut cancelled, mut token) = (0, String::new());
        loop {
            let call = |via, idempotency| {
                let (node_group, reason, page_token) = (self.name.clone(), reason.to_owned(), token.clone());
                let request = pb::CancelWaitingRequest { node_group, reason, page_token, idempotency };
                async move { nodes(via).cancel_waiting(request).await }
            };
            let page = self.client.mutate(call).await?;
            cancelled += u64::from(page.cancelled);
            if page.next_page_token.is_empty() {
                return Ok(cancelled);
            }
            token = page.next_page_token;
        }
    }

    /// In a filter, an empty name would select all node groups.
    fn checked_name(&self) -> Result<String, ClientError> {
        Ok(NodeGroup::new(self.name.as_str())?.to_string())
    }
}
