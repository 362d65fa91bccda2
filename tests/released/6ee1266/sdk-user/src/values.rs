//! The types added after e74a56c that need no cluster.

use std::collections::BTreeMap;

use anyhow::ensure;
use raftsman::domain::{
    Actor, AlarmRule, JobPatch, JobSpec, JobType, Kind, NodeGroup, Right, Role, Schedule, Scope, SecretParams, TaskId, TokenId,
    Who,
};
use raftsman::process::FileShares;
use raftsman::refusals::{HANDSHAKE, Refusals};
use raftsman::tls::{Files, Mode, Names, Port, TlsError};
use raftsman::wire::{RETRYABLE, Reason};

use crate::Checked;

pub fn all() -> Checked {
    access()?;
    jobs()?;
    tls()?;
    let FileShares { log, state, peers, clients } = FileShares::of(1024);
    ensure!(log + state + peers + clients <= 1024 && FileShares::now().clients > 0);
    ensure!(RETRYABLE == "retryable" && AlarmRule::OpenPorts.as_str() == "open_ports");
    let _added = [Reason::PathUnknown, Reason::MethodNotAllowed, Reason::MediaTypeUnsupported];
    Ok(())
}

fn access() -> Checked {
    for role in Role::ALL {
        #[allow(unreachable_patterns, reason = "a later release may have more roles")]
        let right = match role {
            Role::Admin => Right::Administer,
            Role::Operator => Right::Operate,
            Role::Submitter => Right::Submit,
            Role::TaskTracker => Right::Work,
            Role::Viewer => Right::See,
            #[cfg(not(feature = "exhaustive"))]
            _ => continue,
        };
        ensure!(role.has(right) && Right::ALL.contains(&right));
        ensure!(role.as_str().parse() == Ok(role) && role.to_string() == role.as_str());
    }
    let scope = Scope { groups: vec![NodeGroup::new("trade")?], kinds: Vec::new() };
    scope.check()?;
    ensure!(!scope.is_all() && Scope::default().is_all());
    ensure!(!scope.has_group(&NodeGroup::new("other")?) && scope.has_kind(&Kind::new("any")?));
    let who = Who::Token { id: TokenId::new("abc")?, name: "shop".into(), role: Role::Submitter };
    let actor = Actor { who, from: "127.0.0.1".into() };
    ensure!(actor.bytes() > 0);
    ensure!([actor.who, Who::Owner, Who::Anybody].map(|who| who.to_string()) == ["shop", "owner", "anybody"]);
    Ok(())
}

fn jobs() -> Checked {
    let secrets = SecretParams::new(BTreeMap::from([("key".to_owned(), "hunter2".to_owned())]));
    ensure!(!secrets.is_empty() && secrets.reveal()["key"] == "hunter2" && !format!("{secrets:?}").contains("hunter2"));
    let plain = JobSpec::new(NodeGroup::new("trade")?, TaskId::new("t")?, Kind::new("sh")?);
    ensure!(!plain.has_grown());
    let spec = JobSpec { secret_params: secrets.clone(), submitted_by: "shop".into(), ..plain };
    ensure!(spec.has_grown() && Schedule::RealTime.job_type() == JobType::RealTime);
    ensure!(JobPatch { secret_params: Some(secrets), ..JobPatch::default() } != JobPatch::default());
    Ok(())
}

fn tls() -> Checked {
    for mode in [Mode::Off, Mode::Prefer, Mode::Require] {
        #[allow(unreachable_patterns, reason = "a later release may have more modes")]
        let name = match mode {
            Mode::Off | Mode::Allow => "off",
            Mode::Prefer => "prefer",
            Mode::Require => "require",
            #[cfg(not(feature = "exhaustive"))]
            _ => continue,
        };
        ensure!(raftsman::link::mode(name) == Ok(mode));
    }
    ensure!(!Names::of(["n1.example"]).is_empty());
    let _plain = Port::plain();
    let missing = Files { ca: None, cert: Some("missing.pem".into()), key: Some("missing-key.pem".into()) };
    for port in [Port::of(Mode::Require, &missing, Default::default()), Port::of_http_1(Mode::Allow, &missing, Default::default())] {
        #[allow(unreachable_patterns, reason = "a later release may have more errors")]
        match port.err() {
            Some(TlsError::File { path, problem }) => ensure!(path.is_relative() && !problem.is_empty()),
            other @ (None | Some(TlsError::Half | TlsError::Unfit(_))) => anyhow::bail!("{other:?}"),
            #[cfg(not(feature = "exhaustive"))]
            other => anyhow::bail!("{other:?}"),
        }
    }
    let refusals = Refusals::default();
    refusals.note(None, HANDSHAKE, "a test");
    ensure!(refusals.counts() == [(HANDSHAKE, 1)]);
    Ok(())
}
