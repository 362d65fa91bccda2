//! The name server of a test run. It listens in the router's namespace, knows only the run's hosts, and can be made
//! to fail or to answer late.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::host::disk::text;
use crate::host::network::{Network, ROUTER_IP};
use crate::host::system_command::run;

/// The domain of all hosts. RFC 2606 reserves `test`, so these names exist nowhere else.
pub(crate) const DOMAIN: &str = "jst.test";
const PORT: u16 = 53;
/// The limit of a DNS message over UDP.
const MESSAGE_BYTES_MAX: usize = 512;
const HEADER_BYTES: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
const NO_ERROR: u8 = 0;
const SERVER_FAILURE: u8 = 2;
const NO_SUCH_NAME: u8 = 3;

/// How the name server treats queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DnsBehavior {
    Healthy,
    /// It answers correctly after this delay.
    Slow(Duration),
    /// It answers SERVFAIL.
    Failing,
    /// It answers NXDOMAIN, as a server does that has lost its zone.
    Empty,
    /// It does not answer.
    Silent,
}

/// Controls the name server, which runs until this value is dropped.
#[derive(Debug)]
pub(crate) struct NameServer {
    behavior: watch::Sender<DnsBehavior>,
}

impl NameServer {
    /// Starts the server, and makes it the only one that the calling thread and its later threads and processes
    /// ask. The thread must be in the router's namespace.
    ///
    /// # Errors
    /// If the host does not support mount namespaces.
    pub(crate) async fn start(network: Arc<Network>, dir: &Path) -> anyhow::Result<NameServer> {
        let socket = std::net::UdpSocket::bind((ROUTER_IP, PORT)).context("cannot start the name server")?;
        socket.set_nonblocking(true)?;
        let (behavior, current) = watch::channel(DnsBehavior::Healthy);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        // The server has its own thread, so that a busy harness does not make it slow.
        let serving = move || runtime.block_on(serve(socket, &network, current));
        std::thread::Builder::new().name("dns".into()).spawn(serving)?;
        replace_resolver_files(dir).await?;
        Ok(NameServer { behavior })
    }

    pub(crate) fn set(&self, behavior: DnsBehavior) {
        self.behavior.send_replace(behavior);
    }
}

/// Returns the fully qualified name of a host.
pub(crate) fn domain_name(host: &str) -> String {
    format!("{host}.{DOMAIN}")
}

/// Moves the calling thread into a private mount namespace, in which the resolver's files are the test run's own.
/// All processes share this namespace, because a copy of it would keep their disks mounted during a power loss.
async fn replace_resolver_files(dir: &Path) -> anyhow::Result<()> {
    enter_new_mount_namespace().context("cannot create a mount namespace")?;
    run(&["mount", "--make-rprivate", "/"]).await?;
    for (name, content) in [
        ("resolv.conf", format!("nameserver {ROUTER_IP}\nsearch .\n")),
        // Other sources, such as systemd-resolved, would bypass resolv.conf.
        ("nsswitch.conf", "hosts: files dns\n".to_owned()),
    ] {
        let own = dir.join(name);
        fs::write(&own, content)?;
        run(&["mount", "--bind", text(&own), &format!("/etc/{name}")]).await?;
    }
    Ok(())
}

#[cfg(target_os = "linux")]
#[expect(deprecated, reason = "the function is unsound only with the flag FILES")]
fn enter_new_mount_namespace() -> std::io::Result<()> {
    Ok(rustix::thread::unshare(rustix::thread::UnshareFlags::NEWNS)?)
}

#[cfg(not(target_os = "linux"))]
fn enter_new_mount_namespace() -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

async fn serve(
    socket: std::net::UdpSocket,
    network: &Network,
    mut behavior: watch::Receiver<DnsBehavior>,
) -> anyhow::Result<()> {
    let socket = Arc::new(UdpSocket::from_std(socket)?);
    let mut buffer = [0; MESSAGE_BYTES_MAX];
    loop {
        let (length, from): (usize, SocketAddr) = tokio::select! {
            received = socket.recv_from(&mut buffer) => received?,
            changed = behavior.changed() => if changed.is_ok() { continue } else { return Ok(()) },
        };
        let current = *behavior.borrow();
        let Some(response) = respond(&buffer[..length], current, |host| network.ip(host)) else { continue };
        let socket = Arc::clone(&socket);
        tokio::spawn(async move {
            if let DnsBehavior::Slow(delay) = current {
                sleep(delay).await;
            }
            // The host may have moved in the meantime.
            let _ = socket.send_to(&response, from).await;
        });
    }
}

/// Returns the response to a query with one question (RFC 1035), or `None` if there is to be none.
fn respond(query: &[u8], behavior: DnsBehavior, ip_of: impl Fn(&str) -> Option<Ipv4Addr>) -> Option<Vec<u8>> {
    let (mut labels, mut at) = (Vec::new(), HEADER_BYTES);
    while let length @ 1.. = usize::from(*query.get(at)?) {
        labels.push(String::from_utf8_lossy(query.get(at + 1..=at + length)?).to_lowercase());
        at += 1 + length;
    }
    // The name's terminator is followed by the type and the class.
    let question = query.get(HEADER_BYTES..at + 5)?;
    // A name with further labels in front is an alias of its host.
    let ip =
        labels.join(".").strip_suffix(&format!(".{DOMAIN}")).and_then(|name| ip_of(name.rsplit('.').next()?));
    let (code, answer) = match (behavior, ip) {
        (DnsBehavior::Silent, _) => return None,
        (DnsBehavior::Failing, _) => (SERVER_FAILURE, None),
        (DnsBehavior::Empty, _) | (_, None) => (NO_SUCH_NAME, None),
        (_, Some(ip)) => (NO_ERROR, (query[at + 1..at + 3] == TYPE_A).then_some(ip)),
    };
    // The flags mark an authoritative response of a recursive server. Four counts follow them.
    let header = [query[0], query[1], 0x85, 0x80 | code, 0, 1, 0, u8::from(answer.is_some()), 0, 0, 0, 0];
    let mut response = [&header, question].concat();
    if let Some(ip) = answer {
        // The record points to the question's name, and has type A, class IN, a lifetime of 1 s and four bytes.
        response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4]);
        response.extend(ip.octets());
    }
    Some(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUERY: &[u8] = b"\x12\x34\x01\x00\x00\x01\0\0\0\0\0\0\x02N1\x03jst\x04test\0\0\x01\0\x01";

    fn response(query: &[u8], behavior: DnsBehavior) -> Option<Vec<u8>> {
        respond(query, behavior, |host| (host == "n1").then_some(Ipv4Addr::new(10, 77, 1, 2)))
    }

    #[test]
    fn only_a_working_server_returns_the_address() {
        let healthy = response(QUERY, DnsBehavior::Healthy).unwrap();
        assert!(healthy.starts_with(b"\x12\x34\x85\x80\0\x01\0\x01") && healthy.ends_with(&[10, 77, 1, 2]));
        for (behavior, code) in [(DnsBehavior::Failing, SERVER_FAILURE), (DnsBehavior::Empty, NO_SUCH_NAME)] {
            let failure = response(QUERY, behavior).unwrap();
            assert_eq!((failure[3] & 0xf, failure.len()), (code, QUERY.len()));
        }
        assert_eq!(response(QUERY, DnsBehavior::Silent), None);
    }

    #[test]
    fn truncated_query_is_ignored() {
        assert!((0..QUERY.len()).all(|length| response(&QUERY[..length], DnsBehavior::Healthy).is_none()));
    }
}
