//! `raftsman cluster replace`: adds a JobTracker, promotes it when it has caught up, and removes the old member.
//!
//! The command stores nothing. It derives the remaining steps from the membership and the audit log, so running it
//! again resumes an interrupted replacement.
//! The old member is removed last, so the number of copies of the data never drops.

use std::time::Duration;

use raftsman_client::JobClient;
use raftsman_domain::Millis;
use raftsman_protocol::pb::audit_service_client::AuditServiceClient;
use raftsman_protocol::{Reason, pb};
use serde_json::json;
use tokio::time::Instant;

use super::{add_node, confirm, confirmed_status, move_leadership, promote_node, remove_node};
use crate::GlobalOptions;
use crate::common::failure::{CommandResult, Failure};
use crate::common::output::{Row, Shape, column, print_stderr, wide};

/// How often the progress of the new node is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The audited actions that change the members.
const ADD: &str = "cluster add";
const PROMOTE: &str = "cluster promote";
const REMOVE: &str = "cluster remove";

#[derive(Debug, clap::Args)]
pub(super) struct Replace {
    /// Id or name of the voter to replace
    node: String,
    /// Peer address of the new JobTracker
    #[arg(value_name = "PEER_ADDRESS")]
    peer_address: String,
    /// How long to wait for the new JobTracker to catch up
    #[arg(long, default_value = "1h", value_name = "DURATION")]
    timeout: Millis,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

impl Replace {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        confirm(&format!("replace {} with the JobTracker at {}", self.node, self.peer_address), self.yes)?;
        let members = confirmed_status(&client).await?.nodes;
        let new_id = self.find_or_add(&client, &members).await?;
        let is_voter = members.iter().any(|node| node.node_id == new_id && votes(node));
        let changes = if is_voter { membership_changes(&client).await? } else { Vec::new() };
        let old = self.find_old(&members, &new_id, &changes)?;
        if let Some(old) = old {
            let swap = async {
                self.promote(global, &client, &new_id).await?;
                remove(&client, old, &self.peer_address).await
            };
            swap.await.inspect_err(|_| {
                print_stderr("the replacement is not complete; run the same command again to resume it");
            })?;
        } else {
            print_stderr(format!(
                "the JobTracker at {} has already replaced {}",
                self.peer_address, self.node
            ));
        }
        let status = confirmed_status(&client).await?;
        check_no_other_promotion(&members, &status.nodes, &new_id)?;
        let mut voters: Vec<&str> =
            status.nodes.iter().filter(|node| votes(node)).map(|node| &*node.name).collect();
        voters.sort_unstable();
        let result = if old.is_some() { "replaced" } else { "unchanged" };
        let row = Row {
            json: json!({ "result": result, "node_id": new_id, "voters": voters }),
            cells: vec![result.into(), voters.join(","), new_id.clone()],
            id: new_id,
        };
        Ok(global.output().print(Shape::One, &[column("RESULT"), column("VOTERS"), wide("ID")], &[row])?)
    }

    /// Returns the id of the JobTracker at the peer address, which is added unless it is a member already.
    async fn find_or_add(&self, client: &JobClient, members: &[pb::ClusterNode]) -> Result<String, Failure> {
        // A member whose data directory was emptied has the same address, but is down.
        let at_address = || members.iter().filter(|node| node.peer_address == self.peer_address);
        if let Some(new) = at_address().find(|node| node.health() != pb::NodeHealth::Down) {
            return Ok(new.node_id.clone());
        }
        // A wrong name must not leave a learner behind. A member that seems to be down may still be the new node.
        if !at_address().any(|node| node.name == self.node) {
            self.find_old(members, "", &[])?;
        }
        let new = add_node(client, self.peer_address.clone()).await?;
        print_stderr(format!("added {} ({})", new.name, new.node_id));
        Ok(new.node_id)
    }

    /// Returns the member to remove, or `None` if the replacement is complete. Pure.
    fn find_old<'a>(
        &self,
        members: &'a [pb::ClusterNode],
        new_id: &str,
        changes: &[pb::AuditRecord],
    ) -> Result<Option<&'a pb::ClusterNode>, Failure> {
        let Replace { node: wanted, peer_address, .. } = self;
        let new_voter = members.iter().find(|node| node.node_id == new_id && votes(node));
        let others = members.iter().filter(|node| node.node_id != new_id);
        let named: Vec<_> = others.filter(|node| node.name == *wanted || node.node_id == *wanted).collect();
        // An interrupted replacement leaves one voter too many, whose arrival is the latest change. Without
        // these signs, the address is probably wrong.
        let has_spare_voter = members.iter().filter(|node| votes(node)).count() % 2 == 0;
        let is_resumed = |new| has_spare_voter && changes.first().is_some_and(|last| brings_in(last, new));
        let is_finished =
            |new| changes.windows(2).any(|pair| removes(&pair[0], wanted) && brings_in(&pair[1], new));
        let conflict = match (&named[..], new_voter) {
            ([], Some(new)) if wanted != new_id && is_finished(new) => return Ok(None),
            ([], _) if wanted == new_id || new_voter.is_some_and(|new| new.name == *wanted) => {
                format!(
                    "the JobTracker at {peer_address} is {wanted} itself; a replacement needs an empty data \
                     directory, and `raftsman cluster remove` removes a member without one"
                )
            }
            ([], Some(new)) => format!(
                "{} at {peer_address} is already a voter, no member is named {wanted:?}, and the audit log shows no \
                 such replacement; check `raftsman cluster status`, and use `raftsman cluster remove` if the old \
                 member is still listed",
                new.name
            ),
            ([], None) => {
                return Err(Failure::NotFound(format!(
                    "the cluster has no voter with the name or id {wanted:?}; `raftsman cluster status` lists the members"
                )));
            }
            ([old], _) if !votes(old) => {
                format!("{wanted} is a learner; use `raftsman cluster remove` and `raftsman cluster add`")
            }
            ([old], Some(new))
                if !is_resumed(new) && old.name != new.name && old.peer_address != new.peer_address =>
            {
                format!(
                    "{} at {peer_address} is already a voter, and nothing shows that it was added to replace \
                     {wanted}; check the address, or run `raftsman cluster remove {wanted}` if that is intended",
                    new.name
                )
            }
            ([old], _) => return Ok(Some(old)),
            _ => format!(
                "several members are named {wanted:?}; use an id from `raftsman cluster status -o wide`"
            ),
        };
        Err(Failure::Conflict(conflict))
    }

    /// Promotes the new node once it has applied every entry that was committed when the wait began.
    async fn promote(&self, global: &GlobalOptions, client: &JobClient, id: &str) -> CommandResult {
        print_stderr("waiting for the new JobTracker to catch up");
        let (started, mut last_seen, mut goal) = (Instant::now(), Instant::now(), None);
        loop {
            let members = confirmed_status(client).await?.nodes;
            let goal = *goal.get_or_insert(members.iter().map(|node| node.commit_index).max().unwrap_or(0));
            let Some(new) = members.iter().find(|node| node.node_id == id) else {
                return Err(Failure::Conflict(format!("node {id} was removed during the replacement")));
            };
            if new.health() == pb::NodeHealth::Up {
                last_seen = Instant::now();
            } else if last_seen.elapsed() > Duration::from(global.connect.request_timeout) {
                return Err(Failure::StillPending(format!("{} is not available: {}", new.name, new.note)));
            }
            if new.applied_index >= goal {
                match promote_node(client, id.into()).await {
                    Ok(_) => {
                        print_stderr(format!("promoted {} ({id})", new.name));
                        return Ok(());
                    }
                    Err(error) if error.reason() == Some(Reason::NodeBehind) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            if started.elapsed() >= Duration::from(self.timeout) {
                return Err(Failure::StillPending(format!(
                    "{} did not catch up within --timeout {}; its lag is {}",
                    new.name, self.timeout, new.lag
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

async fn remove(client: &JobClient, old: &pb::ClusterNode, new_address: &str) -> CommandResult {
    if confirmed_status(client).await?.leader_id == old.node_id {
        let leader = move_leadership(client, None).await?;
        print_stderr(format!("transferred the leadership to {}", leader.name));
    }
    match remove_node(client, old.node_id.clone()).await {
        // After a change of leader, a retry finds that the first attempt has removed the node.
        Err(error) if error.reason() != Some(Reason::NodeNotFound) => Err(error.into()),
        Ok(_) | Err(_) => {
            // At the same address, the running process is the new voter.
            let advice =
                if old.peer_address == new_address { "" } else { "; stop it if it is still running" };
            print_stderr(format!("removed {} ({}){advice}", old.name, old.node_id));
            Ok(())
        }
    }
}

/// Fails if another command added a voter meanwhile. Two replacements of one member would otherwise both report
/// success and leave one voter too many. Pure.
fn check_no_other_promotion(
    before: &[pb::ClusterNode],
    after: &[pb::ClusterNode],
    new_id: &str,
) -> CommandResult {
    let is_expected = |id: &str| id == new_id || before.iter().any(|node| node.node_id == id && votes(node));
    match after.iter().find(|node| votes(node) && !is_expected(&node.node_id)) {
        None => Ok(()),
        Some(other) => Err(Failure::Conflict(format!(
            "the old member is removed, but another command also made {} a voter; check `raftsman cluster status`, \
             and use `raftsman cluster remove` if there is one voter too many",
            other.name
        ))),
    }
}

/// Returns the audit records of membership changes, newest first.
async fn membership_changes(client: &JobClient) -> Result<Vec<pb::AuditRecord>, Failure> {
    let mut request = pb::ListAuditRequest { what: "cluster".into(), page_size: 1_000, ..Default::default() };
    let mut changes = Vec::new();
    loop {
        let call = async |via, request| AuditServiceClient::new(via).list_audit(request).await;
        let page = client.read(request.clone(), call).await?;
        changes.extend(
            page.records.into_iter().filter(|record| [ADD, PROMOTE, REMOVE].contains(&&*record.what)),
        );
        if page.next_page_token.is_empty() {
            return Ok(changes);
        }
        request.page_token = page.next_page_token;
    }
}

/// An addition counts too. A leader change can lose the record of the promotion, and a node that seems to be down is added again.
fn brings_in(record: &pb::AuditRecord, node: &pb::ClusterNode) -> bool {
    [ADD, PROMOTE].contains(&&*record.what) && record.target == node.name
}

fn removes(record: &pb::AuditRecord, name_or_id: &str) -> bool {
    record.what == REMOVE
        && (record.target == name_or_id || record.outcome == format!("had the id {name_or_id}"))
}

fn votes(node: &pb::ClusterNode) -> bool {
    node.role() != pb::NodeRole::Learner
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacement_resumes_only_if_the_new_voter_arrived_last() {
        let members = ["n1", "n2", "n3", "n4"].map(|name| pb::ClusterNode {
            node_id: name.into(),
            name: name.into(),
            peer_address: name.into(),
            ..Default::default()
        });
        let replace =
            Replace { node: "n3".into(), peer_address: "n4".into(), timeout: Millis::new(1), yes: true };
        for (what, target, resumes) in
            [(PROMOTE, "n4", true), (ADD, "n4", true), (ADD, "n2", false), (REMOVE, "n4", false)]
        {
            let last = pb::AuditRecord { what: what.into(), target: target.into(), ..Default::default() };
            let old = replace.find_old(&members, "n4", &[last]).ok().flatten();
            assert_eq!(old, resumes.then_some(&members[2]), "{what} {target}");
        }
    }

    #[test]
    fn voter_of_a_concurrent_replacement_is_reported() {
        let voter =
            |name: &str| pb::ClusterNode { node_id: name.into(), name: name.into(), ..Default::default() };
        let learner = pb::ClusterNode { role: pb::NodeRole::Learner.into(), ..voter("n5") };
        let before = [voter("n1"), voter("n2"), voter("n3"), learner.clone()];
        let check =
            |n5| check_no_other_promotion(&before, &[voter("n1"), voter("n2"), voter("n4"), n5], "n4");
        assert!(check(learner).is_ok());
        assert!(
            matches!(check(voter("n5")), Err(Failure::Conflict(text)) if text.contains("made n5 a voter"))
        );
    }
}
