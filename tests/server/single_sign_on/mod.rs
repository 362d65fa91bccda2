//! Tests single sign-on with a mock provider and with identity headers.

mod doctor;
mod logins;
mod provider;
mod proxy;
mod sessions;

use std::collections::BTreeMap;

use raftsman::jobtracker::NodeOptions;
use raftsman::jobtracker::config::{ConfigSources, Flag, load};
use reqwest::redirect::Policy;
use reqwest::{RequestBuilder, Url};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::support::auth::cluster_with_auth_and;
use crate::support::cluster::Cluster;
use crate::support::dynamic_client::DynamicClient;
use crate::support::http_client::http_builder;
use provider::{CLIENT_SECRET, MockProvider};

/// The console's public URL. The tests play its reverse proxy, so nothing connects to it.
const CONSOLE: &str = "https://jobs.example/tools";
const ROLES: &str = "admins=admin,trade=operator:trade,staff=viewer,user:lead@example.com=operator";

/// Starts a cluster with these `[sso]` settings, and returns it with a client that has an admin token.
async fn cluster_with(count: usize, settings: &[(&str, &str)]) -> (Cluster, DynamicClient) {
    let flag = |key: String, value: &str| Flag { name: "--set".into(), key, value: value.into() };
    let common = [("roles", ROLES), ("contact", "the platform team")];
    let flags = common.iter().chain(settings).map(|(key, value)| (format!("sso.{key}"), *value));
    let flags: BTreeMap<String, &str> = flags.chain([("auth.mode".into(), "token")]).collect();
    let flags = flags.into_iter().map(|(key, value)| flag(key, value)).collect();
    let config = load(&ConfigSources { flags, ..Default::default() }).expect("the settings are valid").config;
    let (cluster, token) = cluster_with_auth_and(count, |options: &mut NodeOptions| {
        options.sso = config.node_options("").sso;
        options.trusted_proxies = vec!["127.0.0.1".parse().expect("the address is valid")];
    })
    .await;
    let admin = DynamicClient::new(&cluster, cluster.leader().await, &token);
    (cluster, admin)
}

struct Setup {
    cluster: Cluster,
    admin: DynamicClient,
    provider: MockProvider,
    secret_file: NamedTempFile,
}

impl Setup {
    async fn start(count: usize, settings: &[(&str, &str)]) -> Setup {
        let redirect_url = format!("{CONSOLE}/sso/callback");
        let provider = MockProvider::start(&redirect_url).await;
        let secret_file = NamedTempFile::new().expect("a temporary file");
        std::fs::write(&secret_file, format!("\u{feff}{CLIENT_SECRET}\r\n")).expect("the file is writable");
        let own = [
            ("issuer", provider.issuer()),
            ("client_id", "raftsman"),
            ("client_secret_file", secret_file.path().to_str().expect("the path is UTF-8")),
            ("redirect_urls", &redirect_url),
        ];
        let (cluster, admin) = cluster_with(count, &[&own, settings].concat()).await;
        Setup { cluster, admin, provider, secret_file }
    }

    fn browser(&self, node: usize) -> Browser {
        Browser::new(&self.cluster, node)
    }

    /// Logs in with a new browser, as a person with these changes to the default claims.
    async fn login(&self, claims: Value) -> Result<DynamicClient, String> {
        self.provider.behaviour().claims = claims;
        let mut browser = self.browser(0);
        let page = browser.login("").await;
        match browser.cookies.get("raftsman-token") {
            Some(token) => Ok(DynamicClient::new(&self.cluster, 0, token)),
            None => Err(format!("{} {}", page.status, page.text.trim())),
        }
    }

    async fn sessions(&self) -> Vec<Value> {
        sessions_of(&self.admin).await
    }
}

async fn sessions_of(admin: &DynamicClient) -> Vec<Value> {
    admin.ok("ListLoginSessions", json!({})).await["sessions"].as_array().cloned().unwrap_or_default()
}

/// A cookie jar behind a reverse proxy that strips [`CONSOLE`]. Each has its own address, and so its own rate limit.
#[derive(Clone)]
struct Browser {
    node_url: String,
    address: String,
    cookies: BTreeMap<String, String>,
}

#[derive(Debug)]
struct Page {
    status: u16,
    location: String,
    set_cookies: Vec<String>,
    text: String,
}

impl Browser {
    fn new(cluster: &Cluster, node: usize) -> Browser {
        let address = std::net::Ipv4Addr::from(0x0a00_0000 | fastrand::u32(..1 << 24)).to_string();
        let node_url = format!("http://{}", cluster.nodes[node].client_addr());
        Browser { node_url, address, cookies: BTreeMap::new() }
    }

    async fn get(&mut self, url: &str) -> Page {
        self.send(reqwest::Method::GET, url, |request| request).await
    }

    async fn send(
        &mut self,
        method: reqwest::Method,
        url: &str,
        complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> Page {
        let path = url.strip_prefix(CONSOLE).or(Some(url).filter(|url| url.starts_with('/')));
        let url = Url::parse(&path.map_or(url.to_owned(), |path| format!("{}{path}", self.node_url)));
        let cookies: Vec<String> =
            self.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let client = http_builder().redirect(Policy::none()).build().expect("the settings are valid");
        let request =
            client.request(method, url.expect("the URL is valid")).header("cookie", cookies.join("; "));
        let response = complete(request.header("x-forwarded-for", &self.address))
            .send()
            .await
            .expect("the node responds");
        let all = |name| -> Vec<String> {
            response
                .headers()
                .get_all(name)
                .iter()
                .map(|value| value.to_str().expect("ASCII").to_owned())
                .collect()
        };
        let (location, set_cookies, status) =
            (all("location").concat(), all("set-cookie"), response.status().as_u16());
        for cookie in &set_cookies {
            match cookie
                .split(';')
                .next()
                .and_then(|pair| pair.split_once('='))
                .expect("the cookie has a name and a value")
            {
                (name, "") => self.cookies.remove(name),
                (name, value) => self.cookies.insert(name.into(), value.into()),
            };
        }
        Page { status, location, set_cookies, text: response.text().await.expect("the response has a body") }
    }

    /// Goes to the provider, and returns the callback URL to which it redirects.
    async fn authorize(&mut self, query: &str) -> Result<String, Page> {
        let page = self.get(&format!("/sso/login{query}")).await;
        if page.status == 303 { Ok(self.get(&page.location).await.location) } else { Err(page) }
    }

    async fn login(&mut self, query: &str) -> Page {
        match self.authorize(query).await {
            Ok(callback) => self.get(&callback).await,
            Err(page) => page,
        }
    }
}

/// The caller's name, role and node groups.
async fn whoami(client: &DynamicClient) -> String {
    describe_caller(&client.ok("GetCaller", json!({})).await)
}

fn describe_caller(caller: &Value) -> String {
    let groups = caller["node_groups"].as_array().into_iter().flatten();
    let words = [&caller["name"], &caller["role"]].into_iter().chain(groups).filter_map(Value::as_str);
    words.collect::<Vec<_>>().join(" ")
}
