//! The floor: a minimal durable queue with raw TCP and group commit, but no elections, recovery or index.
//! A job reaches the worker once the leader and one of its followers, if it has any, have synced it.
//!
//! - `floor follower ADDRESS FILE`
//! - `floor leader ADDRESS FILE [FOLLOWER_ADDRESS...]`
//! - `floor client ADDRESS` treats every line as the command `probe` of client.py.
//!
//! Each role prints `ready`. The program uses only the standard library, so setup.sh compiles it without Cargo.

use std::error::Error;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Sender, channel};
use std::time::Instant;

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The target for a lone job was set against a record of this size.
const JOB: &[u8] = &[b'j'; 200];
const RESULT: &[u8] = b"result";
const ACKNOWLEDGEMENT: &[u8] = b"";

fn main() -> Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["follower", address, file] => follow(&listen(address)?, File::create(file)?),
        ["leader", address, file, followers @ ..] => lead(&listen(address)?, File::create(file)?, followers),
        ["client", address, ..] => probe(address),
        // Cargo starts every bench target in one of these ways.
        [] | ["--bench"] => Ok(()),
        _ => Err(format!("expected follower, leader or client, but got {arguments:?}").into()),
    }
}

fn follow(listener: &TcpListener, mut log: File) -> Result {
    let mut leader = Connection::new(listener.accept()?.0)?;
    loop {
        log.write_all(&leader.receive()?)?;
        log.sync_data()?;
        leader.send(ACKNOWLEDGEMENT)?;
    }
}

/// Each connection has its own threads, and another thread waits for the quorum, so that no peer blocks the log.
fn lead(listener: &TcpListener, mut log: File, followers: &[&str]) -> Result {
    let (acknowledge, acknowledged) = channel();
    let replicas: Vec<_> =
        followers.iter().map(|address| replicate(address, acknowledge.clone())).collect::<Result<_>>()?;
    let mut producer = Connection::new(listener.accept()?.0)?;
    let mut worker = Connection::new(listener.accept()?.0)?;
    let (propose, proposed) = channel();
    for mut connection in [producer.try_clone()?, worker.try_clone()?] {
        let propose = propose.clone();
        repeat_in_thread(move || Ok(propose.send(connection.receive()?)?));
    }

    let (commit, synced) = channel::<(usize, Vec<Vec<u8>>)>();
    let mut replicated_index = if followers.is_empty() { usize::MAX } else { 0 };
    repeat_in_thread(move || {
        let (index, records) = synced.recv()?;
        while replicated_index < index {
            replicated_index = replicated_index.max(acknowledged.recv()?);
        }
        for job in records.iter().filter(|record| *record != RESULT) {
            producer.send(ACKNOWLEDGEMENT)?;
            worker.send(job)?;
        }
        Ok(())
    });

    for (index, first) in (1..).zip(&proposed) {
        let records: Vec<_> = std::iter::once(first).chain(proposed.try_iter()).collect();
        let entry = records.concat();
        for replica in &replicas {
            replica.send(entry.clone())?;
        }
        log.write_all(&entry)?;
        log.sync_data()?;
        commit.send((index, records))?;
    }
    Ok(())
}

/// Returns the queue of a follower's entries. `acknowledge` receives the index of each entry that it has synced.
fn replicate(address: &str, acknowledge: Sender<usize>) -> Result<Sender<Vec<u8>>> {
    let mut outgoing = Connection::new(TcpStream::connect(address)?)?;
    let mut incoming = outgoing.try_clone()?;
    let (queue, entries) = channel::<Vec<u8>>();
    repeat_in_thread(move || outgoing.send(&entries.recv()?));
    let mut index = 0;
    repeat_in_thread(move || {
        incoming.receive()?;
        index += 1;
        Ok(acknowledge.send(index)?)
    });
    Ok(queue)
}

#[expect(clippy::disallowed_methods, reason = "the floor does not link the product's clock")]
fn probe(address: &str) -> Result {
    let mut producer = Connection::new(TcpStream::connect(address)?)?;
    let mut worker = Connection::new(TcpStream::connect(address)?)?;
    println!("ready");
    for command in io::stdin().lines() {
        command?;
        let sent = Instant::now();
        producer.send(JOB)?;
        worker.receive()?;
        println!("{}", sent.elapsed().as_secs_f64() * 1000.0);
        worker.send(RESULT)?;
        producer.receive()?;
    }
    Ok(())
}

fn listen(address: &str) -> Result<TcpListener> {
    let listener = TcpListener::bind(address)?;
    println!("ready");
    Ok(listener)
}

/// The first error ends the process.
fn repeat_in_thread(mut step: impl FnMut() -> Result + Send + 'static) {
    std::thread::spawn(move || {
        loop {
            if let Err(error) = step() {
                eprintln!("{error}");
                std::process::exit(1);
            }
        }
    });
}

/// Carries messages that start with their length.
struct Connection(BufReader<TcpStream>);

impl Connection {
    fn new(stream: TcpStream) -> Result<Connection> {
        stream.set_nodelay(true)?;
        Ok(Connection(BufReader::new(stream)))
    }

    fn try_clone(&self) -> Result<Connection> {
        Connection::new(self.0.get_ref().try_clone()?)
    }

    fn send(&mut self, message: &[u8]) -> Result {
        Ok(self.0.get_mut().write_all(&[&message.len().to_le_bytes(), message].concat())?)
    }

    fn receive(&mut self) -> Result<Vec<u8>> {
        let mut length = [0; size_of::<usize>()];
        self.0.read_exact(&mut length)?;
        let mut message = vec![0; usize::from_le_bytes(length)];
        self.0.read_exact(&mut message)?;
        Ok(message)
    }
}
