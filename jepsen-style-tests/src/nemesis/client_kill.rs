//! Kills clients while they wait for responses, which leaves the outcome of their requests unknown. Their
//! replacements resend the requests to another JobTracker with the same ids.

use std::sync::atomic::{AtomicBool, Ordering};

use super::Injection;
use crate::cluster::topology::CLIENTS;

pub(super) async fn kill(injection: &Injection) {
    let number = injection.variant(CLIENTS.len());
    let clients = &injection.cluster.clients[number];
    let submitter = &injection.cluster.submitters[number];
    let sdk_client = injection.cluster.sdk_clients.iter().find(|client| client.name == CLIENTS[number]);
    let lived = AtomicBool::new(false);
    let die = async |dead: bool| {
        clients.send_replace(dead);
        if dead {
            lived.store(submitter.kill().await?, Ordering::Relaxed);
        } else if lived.load(Ordering::Relaxed) {
            submitter.start().await?;
        }
        match sdk_client {
            Some(client) if dead => client.kill().await.map(drop),
            Some(client) => client.start().await,
            None => Ok(()),
        }
    };
    let detail = "the host's clients, during their calls";
    injection.inject(detail.into(), vec![CLIENTS[number].into()], die(true), die(false)).await;
}
