//! The builders for the limits of gates and keys, and the calls that manage gates. The cluster validates the limits.

use std::time::Duration;

use pb::gate_service_client::GateServiceClient;
use raftsman_connection::MESSAGE_BYTES_MAX;
use raftsman_protocol::{duration, pb};

use super::step::wire_count;
use super::{CallChannel, ClientError, JobClient};

/// The rules of a gate. A limit that is not set does not restrict runs.
///
/// ```
/// use raftsman::client::GateLimits;
/// let exports = GateLimits::new().concurrency(4).total_rate("100/s");
/// let orders = GateLimits::new().ordered().halt_on_failure();
/// let webhooks = GateLimits::new().breaker(5);
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use = "pass the limits to a job, a step or JobClient::set_gate"]
pub struct GateLimits(pb::GateLimits);

/// A circuit breaker, which holds back the runs of a key while its executions keep failing. They use no retries meanwhile.
///
/// ```
/// use std::time::Duration;
/// use raftsman::client::{Breaker, GateLimits};
/// let breaker = Breaker::new(5).probe(Duration::from_secs(30), Duration::from_secs(600));
/// let webhooks = GateLimits::new().breaker(breaker);
/// ```
#[derive(Clone, Copy, Debug, PartialEq)]
#[must_use = "pass the breaker to GateLimits::breaker"]
#[doc(alias = "CircuitBreaker")]
pub struct Breaker(pb::Breaker);

/// The limits of one key that differ from those of its gate.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use = "pass the limits to JobClient::set_gate_key"]
pub struct KeyLimits(pb::KeyLimits);

impl GateLimits {
    /// Returns limits that only share the TaskTrackers fairly between the keys.
    pub fn new() -> GateLimits {
        GateLimits::default()
    }

    /// Limits the permits of each key, from 1 to 1,000,000.
    pub fn concurrency(self, permits: u32) -> GateLimits {
        GateLimits(pb::GateLimits { concurrency: Some(wire_count(permits)), ..self.0 })
    }

    /// Limits the permits of all keys together. 0 pauses the gate.
    pub fn total_concurrency(self, permits: u32) -> GateLimits {
        GateLimits(pb::GateLimits { total_concurrency: Some(wire_count(permits)), ..self.0 })
    }

    /// Limits the starts of each key to a rate such as `100/s`, `30/m` or `10/15s`. Retries count.
    pub fn rate(self, rate: impl Into<String>) -> GateLimits {
        GateLimits(pb::GateLimits { rate: rate.into(), ..self.0 })
    }

    /// Sets how many starts of one key may happen at once. Default: 100 ms of the rate, and at least 1.
    pub fn burst(self, starts: u32) -> GateLimits {
        GateLimits(pb::GateLimits { burst: Some(wire_count(starts)), ..self.0 })
    }

    /// Limits the starts of all keys together.
    pub fn total_rate(self, rate: impl Into<String>) -> GateLimits {
        GateLimits(pb::GateLimits { total_rate: rate.into(), ..self.0 })
    }

    /// Sets the burst of the total rate.
    pub fn total_burst(self, starts: u32) -> GateLimits {
        GateLimits(pb::GateLimits { total_burst: Some(wire_count(starts)), ..self.0 })
    }

    /// Holds each permit from the first start of a run to its end, including retries and steps. Default: only while a
    /// TaskTracker executes the run.
    pub fn hold_per_run(self) -> GateLimits {
        GateLimits(pb::GateLimits { hold: pb::GateHold::Run.into(), ..self.0 })
    }

    /// Starts the runs of a key one at a time, by due time and then id.
    pub fn ordered(self) -> GateLimits {
        GateLimits(pb::GateLimits { ordered: true, ..self.0 })
    }

    /// In an ordered gate, lets a failed run close its key until the run is retried or the key is released.
    pub fn halt_on_failure(self) -> GateLimits {
        GateLimits(pb::GateLimits { halt_on_failure: true, ..self.0 })
    }

    /// Gives each key a [`Breaker`], or one with this number of failures and the default times. 0 removes the gate's
    /// breaker, and limits without this call keep it.
    #[doc(alias = "circuit_breaker")]
    pub fn breaker(self, breaker: impl Into<Breaker>) -> GateLimits {
        GateLimits(pb::GateLimits { breaker: Some(breaker.into().0), ..self.0 })
    }
}

impl Breaker {
    /// Returns a breaker that trips a key after this many failed executions in a row.
    pub fn new(failures: u32) -> Breaker {
        Breaker(pb::Breaker { failures: Some(wire_count(failures)), ..Default::default() })
    }

    /// Sets the delay between the probes of a tripped key, which doubles from `initial` to `max`. Default: 10 seconds to
    /// 5 minutes.
    pub fn probe(self, initial: Duration, max: Duration) -> Breaker {
        let [probe_initial, probe_max] = [initial, max].map(|delay| Some(duration(delay.into())));
        Breaker(pb::Breaker { probe_initial, probe_max, ..self.0 })
    }

    /// Sets how long after the trip the key's runs start and use their retries again. Default: 24 hours.
    pub fn give_up_after(self, time: Duration) -> Breaker {
        Breaker(pb::Breaker { give_up_after: Some(duration(time.into())), ..self.0 })
    }
}

impl From<u32> for Breaker {
    fn from(failures: u32) -> Breaker {
        Breaker::new(failures)
    }
}

impl KeyLimits {
    /// Returns an override that follows the gate in every respect.
    pub fn new() -> KeyLimits {
        KeyLimits::default()
    }

    /// Limits the permits of the key. 0 pauses it.
    pub fn concurrency(self, permits: u32) -> KeyLimits {
        KeyLimits(pb::KeyLimits { concurrency: Some(wire_count(permits)), ..self.0 })
    }

    /// Limits the starts of the key to a rate such as `100/s`.
    pub fn rate(self, rate: impl Into<String>) -> KeyLimits {
        KeyLimits(pb::KeyLimits { rate: rate.into(), ..self.0 })
    }

    /// Sets the burst of the key's rate.
    pub fn burst(self, starts: u32) -> KeyLimits {
        KeyLimits(pb::KeyLimits { burst: Some(wire_count(starts)), ..self.0 })
    }

    /// Sets the key's share of the permits when keys compete, from 1 to 1,000. Default: 1.
    pub fn weight(self, weight: u32) -> KeyLimits {
        KeyLimits(pb::KeyLimits { weight: Some(wire_count(weight)), ..self.0 })
    }
}

impl From<GateLimits> for pb::GateLimits {
    fn from(limits: GateLimits) -> pb::GateLimits {
        limits.0
    }
}

impl From<pb::GateLimits> for GateLimits {
    fn from(limits: pb::GateLimits) -> GateLimits {
        GateLimits(limits)
    }
}

fn gates(via: CallChannel) -> GateServiceClient<CallChannel> {
    GateServiceClient::new(via).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl JobClient {
    /// Lists the gates of a node group, or of all node groups if `node_group` is empty.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] if the request times out.
    pub async fn list_gates(&self, node_group: &str) -> Result<Vec<pb::Gate>, ClientError> {
        let request = pb::ListGatesRequest { node_group: node_group.into(), ..Default::default() };
        Ok(self.read(request, async |via, request| gates(via).list_gates(request).await).await?.gates)
    }

    /// Returns a gate with its busiest, most delayed, halted, tripped and overridden keys.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the gate does not exist.
    pub async fn get_gate(&self, node_group: &str, name: &str) -> Result<pb::GetGateResponse, ClientError> {
        let request =
            pb::GetGateRequest { node_group: node_group.into(), name: name.into(), ..Default::default() };
        self.read(request, async |via, request| gates(via).get_gate(request).await).await
    }

    /// Returns the state of one key of a gate.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the gate does not exist.
    pub async fn get_gate_key(
        &self,
        node_group: &str,
        name: &str,
        key: &str,
    ) -> Result<pb::GateKeyStatus, ClientError> {
        let (node_group, name, key) = (node_group.into(), name.into(), Some(key.into()));
        let request = pb::GetGateRequest { node_group, name, key, keys_max: 1, ..Default::default() };
        let response = self.read(request, async |via, request| gates(via).get_gate(request).await).await?;
        Ok(response.key.unwrap_or_default())
    }

    /// Creates a gate or replaces all its limits, and returns whether anything changed. Limits without a breaker keep
    /// the gate's. From then on, the limits that jobs declare are ignored. Like the other calls that change gates, it
    /// requires the operator role.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the limits are invalid, or the hold mode or order would change while the gate has active
    /// runs.
    pub async fn set_gate(
        &self,
        node_group: &str,
        name: &str,
        limits: GateLimits,
    ) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let (node_group, name, limits) = (node_group.into(), name.into(), Some(limits.0.clone()));
            let request = pb::SetGateRequest { node_group, name, limits, idempotency, ..Default::default() };
            async move { gates(via).set_gate(request).await }
        };
        Ok(self.mutate(call).await?.changed)
    }

    /// Replaces the override of one key, and returns whether it changed. [`KeyLimits::new`] removes the override.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the gate does not exist or the limits are invalid.
    pub async fn set_gate_key(
        &self,
        node_group: &str,
        name: &str,
        key: &str,
        limits: KeyLimits,
    ) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let (node_group, name, key) = (node_group.into(), name.into(), key.into());
            let limits = Some(limits.0.clone());
            let request = pb::SetGateKeyRequest { node_group, name, key, limits, idempotency };
            async move { gates(via).set_gate_key(request).await }
        };
        Ok(self.mutate(call).await?.changed)
    }

    /// Reopens a key that a failed run has halted. Returns false if the key was not halted.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the gate does not exist.
    pub async fn release_gate_key(
        &self,
        node_group: &str,
        name: &str,
        key: &str,
    ) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let (node_group, name, key) = (node_group.into(), name.into(), key.into());
            let request =
                pb::ReleaseGateKeyRequest { node_group, name, key, idempotency, ..Default::default() };
            async move { gates(via).release_gate_key(request).await }
        };
        Ok(self.mutate(call).await?.changed)
    }

    /// Resets the breaker of a key, so that its runs start. It never lifts a halt. Returns false if the key was not tripped.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the gate does not exist.
    pub async fn reset_gate_breaker(
        &self,
        node_group: &str,
        name: &str,
        key: &str,
    ) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let (node_group, name, key) = (node_group.into(), name.into(), key.into());
            let request = pb::ReleaseGateKeyRequest {
                node_group,
                name,
                key,
                breaker: true,
                idempotency,
                ..Default::default()
            };
            async move { gates(via).release_gate_key(request).await }
        };
        Ok(self.mutate(call).await?.changed)
    }

    /// Deletes a gate together with its overrides.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the gate does not exist, or has active runs or halted keys.
    pub async fn delete_gate(&self, node_group: &str, name: &str) -> Result<(), ClientError> {
        let call = |via, idempotency| {
            let request = pb::DeleteGateRequest {
                node_group: node_group.into(),
                name: name.into(),
                idempotency,
                ..Default::default()
            };
            async move { gates(via).delete_gate(request).await }
        };
        self.mutate(call).await.map(drop)
    }
}
