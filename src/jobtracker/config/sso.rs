//! Validates the `[sso]` section and converts it to `SsoOptions`.

use std::path::PathBuf;

use axum::http::HeaderName;
use raftsman_domain::Millis;
use raftsman_net::listener::Network;
use raftsman_net::oidc::{DISCOVERY_PATH, Registration, is_protected};
use reqwest::Url;

use super::constraints::Constraint;
use super::{AuthMode, Config, SsoSettings};
use crate::node_state::role_map::{RoleMap, RoleRule};
use crate::node_state::sso_options::{
    CALLBACK_PATH, ConsoleUrl, IdentitySource, OidcOptions, ProxyOptions, SsoOptions,
};

const LIFETIME_MIN: Millis = Millis::from_secs(1);
/// A person who leaves keeps their access until their session ends.
const LIFETIME_MAX: Millis = Millis::from_secs(30 * 86_400);
/// The message that contains the contact travels in a cookie.
const CONTACT_CHARS_MAX: usize = 200;
const DEFAULT_CONTACT: &str = "an administrator of this cluster";

/// Converts the settings to options. Validation has already rejected invalid entries.
pub(super) fn options(sso: &SsoSettings) -> Option<SsoOptions> {
    let given = |path: &PathBuf| (!path.as_os_str().is_empty()).then(|| path.clone());
    let source = if sso.issuer.is_empty() {
        IdentitySource::Proxy(ProxyOptions {
            user_header: sso.proxy_user_header.parse().ok()?,
            groups_header: sso.proxy_groups_header.parse().ok(),
            addresses: sso.proxy_addresses.iter().flat_map(|address| address.parse()).collect(),
            logout_url: sso.proxy_logout_url.clone(),
        })
    } else {
        IdentitySource::Oidc(OidcOptions {
            registration: Registration {
                issuer: sso.issuer.clone(),
                client_id: sso.client_id.clone(),
                client_secret_file: given(&sso.client_secret_file),
                ca_file: given(&sso.ca_file),
                scopes: sso
                    .scopes
                    .iter()
                    .flat_map(|scope| scope.split_whitespace())
                    .map(str::to_owned)
                    .collect(),
            },
            consoles: sso.redirect_urls.iter().flat_map(|url| console_url(url)).collect(),
            groups_claim: sso.groups_claim.clone(),
            name_claims: sso.name_claims.clone(),
        })
    };
    Some(SsoOptions {
        source,
        roles: RoleMap(sso.roles.iter().flat_map(|rule| rule.parse()).collect()),
        contact: if sso.contact.is_empty() { DEFAULT_CONTACT.into() } else { sso.contact.clone() },
        session_lifetime: sso.session_lifetime,
    })
}

pub(super) fn check(config: &Config) -> Vec<Constraint> {
    let sso = &config.sso;
    let (has_oidc, has_proxy) = (!sso.issuer.is_empty(), !sso.proxy_user_header.is_empty());
    let is_on = has_oidc || has_proxy;
    let mut rules = vec![
        (
            !is_on || config.auth.mode == AuthMode::Token,
            "auth.mode",
            "is \"off\", so every caller is an admin; single sign-on requires \"token\"".into(),
        ),
        (
            !(has_oidc && has_proxy),
            "sso.proxy_user_header",
            "is set together with sso.issuer; use either a provider or a proxy".into(),
        ),
        (
            has_oidc || (sso.client_id.is_empty() && sso.redirect_urls.is_empty()),
            "sso.issuer",
            "is empty although the client is configured; set the provider's URL".into(),
        ),
        (
            has_proxy || (sso.proxy_addresses.is_empty() && sso.proxy_groups_header.is_empty()),
            "sso.proxy_user_header",
            "is empty although the proxy is configured; set the header with the user's name".into(),
        ),
        (
            !is_on || !sso.roles.is_empty(),
            "sso.roles",
            "is empty, so no person would get access; add an entry such as \"raftsman-admins=admin\"".into(),
        ),
        (
            (LIFETIME_MIN..=LIFETIME_MAX).contains(&sso.session_lifetime),
            "sso.session_lifetime",
            format!("is {}; must be 1s to 30d", sso.session_lifetime),
        ),
        (
            sso.contact.chars().count() <= CONTACT_CHARS_MAX,
            "sso.contact",
            format!("is too long; must be at most {CONTACT_CHARS_MAX} characters"),
        ),
    ];
    rules.extend(failures("sso.roles", sso.roles.iter().map(|rule| rule.parse::<RoleRule>())));
    if has_oidc {
        rules.extend(check_oidc(sso));
    }
    if has_proxy {
        rules.extend(check_proxy(sso));
    }
    rules
}

fn check_oidc(sso: &SsoSettings) -> Vec<Constraint> {
    let mut rules = vec![
        (
            !sso.issuer.contains(DISCOVERY_PATH),
            "sso.issuer",
            format!("is the URL of the discovery document; remove {DISCOVERY_PATH}"),
        ),
        (
            !sso.client_id.is_empty(),
            "sso.client_id",
            "is empty; set the id of the client at the provider".into(),
        ),
        (
            !sso.redirect_urls.is_empty(),
            "sso.redirect_urls",
            format!("is empty; add the console's URL followed by {CALLBACK_PATH}"),
        ),
    ];
    rules.extend(failures("sso.issuer", [protected_url(&sso.issuer)]));
    rules.extend(failures("sso.redirect_urls", sso.redirect_urls.iter().map(|url| console_url(url))));
    rules
}

fn check_proxy(sso: &SsoSettings) -> Vec<Constraint> {
    let logout_url = &sso.proxy_logout_url;
    let mut rules = vec![
        (
            !sso.proxy_addresses.is_empty(),
            "sso.proxy_addresses",
            "is empty, so the header would always be ignored; list the proxy's addresses".into(),
        ),
        (
            logout_url.is_empty() || ["/", "https://", "http://"].iter().any(|it| logout_url.starts_with(it)),
            "sso.proxy_logout_url",
            format!("is {logout_url:?}; expected a URL or a path such as /oauth2/sign_out"),
        ),
    ];
    rules.extend(failures("sso.proxy_addresses", sso.proxy_addresses.iter().map(|text| proxy_network(text))));
    let parsed: Vec<RoleRule> = sso.roles.iter().flat_map(|rule| rule.parse()).collect();
    let groups = || parsed.iter().filter_map(RoleRule::group);
    rules.push((
        groups().count() == 0 || !sso.proxy_groups_header.is_empty(),
        "sso.proxy_groups_header",
        "is empty although sso.roles names groups; set the header with the person's groups".into(),
    ));
    rules.extend(groups().filter(|group| group.contains(',')).map(|group| {
        (
            false,
            "sso.roles",
            format!("has the group {group:?}, but a comma separates the groups in a proxy's header"),
        )
    }));
    for (key, name) in [
        ("sso.proxy_user_header", &sso.proxy_user_header),
        ("sso.proxy_groups_header", &sso.proxy_groups_header),
    ] {
        let is_valid = name.is_empty() || name.parse::<HeaderName>().is_ok();
        rules.push((is_valid, key, format!("is {name:?}; expected a header name such as X-Forwarded-Email")));
    }
    rules
}

fn failures<T>(
    key: &'static str,
    results: impl IntoIterator<Item = Result<T, String>>,
) -> impl Iterator<Item = Constraint> {
    results.into_iter().filter_map(Result::err).map(move |problem| (false, key, problem))
}

fn proxy_network(text: &str) -> Result<Network, String> {
    if text.ends_with("/0") {
        return Err(format!(
            "has {text:?}, which would let any host log in as any person; list only the proxy"
        ));
    }
    text.parse()
}

fn protected_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok().filter(|url| is_protected(url) && text.trim() == text);
    let is_plain = |url: &Url| {
        url.query().is_none()
            && url.fragment().is_none()
            && url.username().is_empty()
            && url.password().is_none()
    };
    url.filter(is_plain).ok_or_else(|| {
        let shown = if text.contains('@') { "a user or password".into() } else { format!("{text:?}") };
        format!(
            "has {shown}; expected an https URL without a query or a user (http is allowed only on loopback)"
        )
    })
}

fn console_url(text: &str) -> Result<ConsoleUrl, String> {
    let console = ConsoleUrl::from_redirect_url(protected_url(text)?)
        .ok_or_else(|| format!("has {text:?}; expected the console's URL followed by {CALLBACK_PATH}"))?;
    // Providers compare the text, and browsers would show the normalized form.
    match console.redirect_url().as_str() {
        normalized if normalized == text => Ok(console),
        normalized => Err(format!("has {text:?}; write it as {normalized:?}, here and at the provider")),
    }
}
