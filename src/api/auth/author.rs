//! Decides which name a silence, a pause or a drain shows as its author.

use raftsman_domain::Principal;
use raftsman_jobtracker::CallerContext;

/// A person who has logged in acts under their own name. A token can be shared, so its holder states who they are.
pub(crate) fn author(stated: String) -> String {
    match CallerContext::current().map(|context| context.who) {
        Some(Principal::Token { id, name, .. }) if id.is_login_session() => name,
        _ => stated,
    }
}
