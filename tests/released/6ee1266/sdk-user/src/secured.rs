//! TLS, tokens, secret params and the services added after e74a56c, against a JobTracker that requires TLS and a token.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use raftsman::tls::Mode;
use raftsman::wire::pb::access_service_client::AccessServiceClient;
use raftsman::wire::pb::audit_service_client::AuditServiceClient;
use raftsman::wire::pb::selection_service_client::SelectionServiceClient;
use raftsman::wire::{Reason, pb};
use raftsman::{Access, JobClient, JobContext, JobResult, TaskTracker};
use tokio::sync::oneshot;

use crate::Checked;
use crate::tracker::Invoice;

const CLIENT: &str = "127.0.0.1:27316";
const PEER: &str = "127.0.0.1:27317";
const TASKTRACKER_HTTP: &str = "127.0.0.1:27318";
const GROUP: &str = "secured";
const PATIENCE: Duration = Duration::from_secs(30);

pub async fn all(scratch: &Path) -> Checked {
    let (server, secret) = Server::start(scratch)?;
    let admin = connect(server.access().token(secret)).await?;
    let caller = admin
        .read(pb::GetCallerRequest::default(), async |via, request| AccessServiceClient::new(via).get_caller(request).await)
        .await?;
    ensure!(caller.asked && caller.role() == pb::Role::Admin && caller.rights().any(|right| right == pb::Right::Administer));
    let submitter = connect(server.access().token(create_token(&admin, "shop", pb::Role::Submitter).await?)).await?;
    std::fs::write(server.file("worker.token"), create_token(&admin, "worker", pb::Role::Tasktracker).await?)?;
    secret_params(&server, &submitter).await?;
    denials(&server, &submitter).await?;
    bulk_action(&admin).await
}

async fn connect(access: Access) -> Result<JobClient, raftsman::ClientError> {
    JobClient::builder().addresses(CLIENT).access(access).node_group(GROUP).patience(PATIENCE).connect().await
}

async fn create_token(admin: &JobClient, name: &str, role: pb::Role) -> anyhow::Result<String> {
    let request =
        pb::CreateTokenRequest { name: name.into(), role: role.into(), node_groups: vec![GROUP.into()], ..Default::default() };
    Ok(admin.call(request, async |via, request| AccessServiceClient::new(via).create_token(request).await).await?.secret)
}

async fn describe(context: JobContext, _invoice: Invoice) -> JobResult<(Option<String>, u32, u32, String)> {
    Ok((context.params().get("key").cloned(), context.retries(), context.reclaims(), context.tasktracker().to_owned()))
}

async fn secret_params(server: &Server, submitter: &JobClient) -> Checked {
    let (stop, stopped) = oneshot::channel::<()>();
    let tracker = TaskTracker::builder(GROUP)
        .addresses(CLIENT)
        .access(server.access().token_file(server.file("worker.token")))
        .identity("secured-1")
        .data_dir(server.file("tasktracker"))
        .http(TASKTRACKER_HTTP)
        .http_tls(Mode::Require, server.file("localhost.pem"), server.file("localhost-key.pem"))
        .http_host("worker.example")
        .register(describe);
    let running = tokio::spawn(tracker.run_until(async { stopped.await.unwrap_or_default() }));
    let job = submitter.submit(Invoice(1)).secret_param("key", "hunter2").await?;
    let seen: (Option<String>, u32, u32, String) = job.result().await?;
    ensure!(seen == (Some("hunter2".into()), 0, 0, "secured-1".into()), "{seen:?}");
    let read = submitter.get(job.id()).await?;
    ensure!(read.submitted_by == "shop");
    let spec = read.spec.context("the job has no spec")?;
    ensure!(spec.secret_params.is_empty() && spec.params.is_empty(), "{spec:?}");
    let _ = stop.send(());
    Ok(running.await??)
}

async fn denials(server: &Server, submitter: &JobClient) -> Checked {
    let outside = submitter.submit(Invoice(1)).node_group("other").await.err();
    ensure!(outside.and_then(|error| error.reason()) == Some(Reason::PermissionDenied));
    let anonymous = async { connect(server.access()).await?.submit(Invoice(1)).await }.await.err();
    ensure!(anonymous.and_then(|error| error.reason()) == Some(Reason::Unauthenticated));
    Ok(())
}

async fn bulk_action(admin: &JobClient) -> Checked {
    let job = admin.submit(Invoice(1)).task_id("bulk").run_in(Duration::from_secs(86_400)).await?;
    let filter = pb::ListJobsRequest { task_id_prefix: "bulk".into(), ..Default::default() };
    let request = pb::SelectJobsRequest { filter: Some(filter), ..Default::default() };
    let selected = admin.read(request, async |via, request| SelectionServiceClient::new(via).select_jobs(request).await).await?;
    ensure!(selected.ids == [job.id()] && !selected.more, "{selected:?}");
    let request = pb::ActOnJobsRequest { act: pb::JobAct::Cancel.into(), ids: selected.ids, ..Default::default() };
    let acted = admin.call(request, async |via, request| SelectionServiceClient::new(via).act_on_jobs(request).await).await?;
    ensure!(acted.done == 1 && acted.refused.is_empty(), "{acted:?}");
    let request = pb::ListAuditRequest { target: job.id().into(), ..Default::default() };
    let audit = admin.read(request, async |via, request| AuditServiceClient::new(via).list_audit(request).await).await?;
    ensure!(audit.records.iter().any(|record| record.role() == pb::Role::Admin), "{audit:?}");
    Ok(())
}

/// A cluster of one JobTracker. Dropping it kills the process and removes its directory.
struct Server {
    process: Child,
    directory: PathBuf,
}

impl Server {
    /// Also returns the admin token.
    fn start(directory: &Path) -> anyhow::Result<(Server, String)> {
        std::fs::create_dir_all(directory)?;
        run(directory, "tls ca create")?;
        run(directory, "tls cert create localhost 127.0.0.1")?;
        let start = format!(
            "jobtracker --node-name n1 --data-dir n1 --listen-client {CLIENT} --listen-peer {PEER} --join {PEER} \
             --set auth.mode=token --set limits.disk_free_min_percent=0 --set telemetry.log_filter=error \
             --set tls.client_mode=require --set tls.cert_file=localhost.pem --set tls.key_file=localhost-key.pem"
        );
        let process = command(directory, &start)?.stdout(Stdio::null()).spawn()?;
        let server = Server { process, directory: directory.to_owned() };
        let init = run(directory, &format!("--addr {CLIENT} --ca-file ca.pem --patience 30s -o json cluster init"))?;
        let init: serde_json::Value = serde_json::from_str(&init)?;
        let secret = init["token"].as_str().context("`cluster init` printed no token")?.to_owned();
        Ok((server, secret))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn access(&self) -> Access {
        let access = Access::new().tls(Mode::Require).ca_file(self.file("ca.pem"));
        access.certificate(self.file("localhost.pem"), self.file("localhost-key.pem"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

fn command(directory: &Path, arguments: &str) -> anyhow::Result<Command> {
    let binary = std::env::var_os("RAFTSMAN_BINARY").context("set RAFTSMAN_BINARY to the path of the raftsman binary")?;
    let mut command = Command::new(std::fs::canonicalize(binary)?);
    command.args(arguments.split_whitespace()).current_dir(directory).env_clear();
    Ok(command)
}

fn run(directory: &Path, arguments: &str) -> anyhow::Result<String> {
    let output = command(directory, arguments)?.output()?;
    ensure!(output.status.success(), "`raftsman {arguments}` failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
