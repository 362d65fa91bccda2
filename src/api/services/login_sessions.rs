//! The calls of `AccessService` that concern single sign-on.

use std::collections::BTreeSet;

use raftsman_domain::TokenId;
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::sso::{ConsoleUrl, IdentitySource, OPTIONS_PATH, SessionDetails, sessions};
use raftsman_net::oidc::{self, Finding};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::schema::token::TokenRow;
use reqwest::Url;

/// Returns the unexpired sessions, newest first. An empty `name` selects those of all people.
pub(super) fn list(tracker: &JobTracker, name: &str) -> Vec<pb::LoginSession> {
    let now = tracker.now();
    let mut live: Vec<(TokenId, TokenRow)> = tracker.with_state(|machine| {
        let live = sessions(machine).filter(|(_, row)| row.token.expires > Some(now));
        live.map(|(id, row)| (id.clone(), row.clone())).collect()
    });
    live.sort_by_key(|(_, row)| std::cmp::Reverse(row.created));
    let lowercase = name.to_lowercase();
    let is_selected = |session: &pb::LoginSession| {
        let is_named = [&session.name, &session.email].iter().any(|known| known.to_lowercase() == lowercase);
        name.is_empty() || is_named || session.subject == name
    };
    let mut listed: Vec<pb::LoginSession> = live.iter().map(|(id, row)| to_wire(id, row)).collect();
    // The name and the address can differ between a person's logins, but the subject cannot.
    let subjects: BTreeSet<String> =
        listed.iter().filter(|session| is_selected(session)).map(|session| session.subject.clone()).collect();
    listed.retain(|session| subjects.contains(&session.subject));
    listed
}

pub(super) fn get(tracker: &JobTracker, id: &TokenId) -> Option<pb::LoginSession> {
    tracker.with_state(|machine| machine.tables().indexes().token(id).cloned()).map(|row| to_wire(id, &row))
}

fn to_wire(id: &TokenId, row: &TokenRow) -> pb::LoginSession {
    let (token, SessionDetails { method, subject, email, roles }) = (&row.token, SessionDetails::of(row));
    pb::LoginSession {
        session_id: id.to_string(),
        name: token.name.to_string(),
        subject,
        email,
        method,
        role: pb::Role::from(token.role).into(),
        node_groups: token.scope.groups.iter().map(ToString::to_string).collect(),
        available_roles: roles.into_iter().map(|role| pb::Role::from(role).into()).collect(),
        create_time: Some(timestamp(row.created)),
        expire_time: token.expires.map(timestamp),
    }
}

/// Checks this node's settings. The result is empty if single sign-on is off.
pub(super) async fn check(tracker: &JobTracker) -> Vec<pb::SingleSignOnCheck> {
    let findings = match tracker.options().sso.as_ref().map(|sso| &sso.source) {
        None => Vec::new(),
        Some(IdentitySource::Proxy(proxy)) => {
            let found = format!("the header {} is accepted from sso.proxy_addresses", proxy.user_header);
            vec![Finding { check: "proxy", result: Ok(found) }]
        }
        Some(IdentitySource::Oidc(options)) => {
            let with_probe = |console: &ConsoleUrl| {
                Some((console.redirect_url().to_string(), Url::parse(&console.join(OPTIONS_PATH)).ok()?))
            };
            let consoles: Vec<_> = options.consoles.iter().filter_map(with_probe).collect();
            oidc::diagnose(&options.registration, &consoles).await
        }
    };
    let to_wire = |Finding { check, result }| {
        let (finding, fix) =
            result.map_or_else(|error| (error.problem, error.fix), |found| (found, String::new()));
        pb::SingleSignOnCheck { name: check.into(), finding, fix }
    };
    findings.into_iter().map(to_wire).collect()
}
