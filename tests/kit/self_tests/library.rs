//! Tests ports, waiting, logs and processes.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use raftsman_test_kit::wait::{self, Wait};
use raftsman_test_kit::{Log, Process, ports, process};

use crate::wait_until_gone;

#[test]
fn reserved_port_refuses_connections_until_a_server_binds_it() {
    let address = ports::reserve("127.0.0.1");
    assert!(TcpStream::connect(address).is_err());
    let _listener = TcpListener::bind(address).unwrap();
    assert!(TcpStream::connect(address).is_ok());
}

#[tokio::test]
async fn waits_return_the_first_value() {
    let mut numbers = 1..;
    let mut poll = || numbers.next().filter(|number| number % 3 == 0);
    assert_eq!(wait::until("a multiple of three", &mut poll), 3);
    assert_eq!(wait::until_async("a multiple of three", async || poll()).await, 6);
    assert_eq!(wait::within("a constant", async { 7 }).await, 7);
}

#[tokio::test]
async fn waits_pause_between_polls_and_report_the_last_error() {
    let wait = Wait::new("a leader").timeout(Duration::from_millis(20));
    let mut polls = 0;
    let mut poll = || {
        polls += 1;
        Err::<(), _>("no quorum")
    };
    for result in [wait.until(&mut poll), wait.until_async(async || poll()).await] {
        let expected = "timed out after 20ms waiting for a leader; the last poll returned \"no quorum\"";
        assert_eq!(result.unwrap_err().to_string(), expected);
    }
    assert!(polls < 20, "{polls} polls");
}

#[tokio::test]
async fn deadline_cancels_a_pending_future() {
    let wait = Wait::new("a response").timeout(Duration::from_millis(1));
    assert!(wait.until_async(std::future::pending::<bool>).await.is_err());
    assert!(wait.within(std::future::pending::<()>()).await.is_err());
}

#[test]
fn log_ignores_an_incomplete_line() {
    let log = Log::temporary("server");
    write!(log.writer(), "starting\nport 58").unwrap();
    assert_eq!(log.find_line("port"), None);
    writeln!(log.writer(), "70").unwrap();
    assert_eq!(log.wait_for_line("port"), "port 5870");
}

#[test]
fn dropping_a_process_kills_it() {
    let id = Process::spawn("sleep", &mut shell("exec sleep 600")).id();
    wait_until_gone(&id.to_string());
}

#[test]
fn dropping_a_group_leader_kills_its_children() {
    let child = Process::spawn_group("shell", &mut shell("sleep 600 & echo $!; wait")).wait_for_line("");
    wait_until_gone(&child);
}

#[test]
#[should_panic(expected = "server exited (exit status: 3) without printing \"started\"")]
fn waiting_for_a_line_fails_when_the_process_exits() {
    Process::spawn("server", &mut shell("exit 3")).wait_for_line("started");
}

#[test]
fn output_may_exceed_the_capacity_of_a_pipe() {
    let output =
        process::output(&mut shell("head -c 200000 /dev/zero >&2; head -c 300000 /dev/zero; exit 4"));
    assert_eq!((output.status.code(), output.stdout.len(), output.stderr.len()), (Some(4), 300_000, 200_000));
}

fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}
