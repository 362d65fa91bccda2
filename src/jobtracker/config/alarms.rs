//! Validates the `[alarms]` and `[smtp]` sections, including their `NAME=VALUE` lists, and converts them to
//! `AlarmOptions`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

use raftsman_domain::{AlarmRule, AlarmSeverity, AlarmTarget};
use reqwest::Url;

use super::constraints::Constraint;
use super::{AlarmSettings, Config, SmtpSecurity};
use crate::alarm::{
    AlarmOptions, ChatBot, MAIL_TARGET, MailOptions, MailSecurity, ProxyOptions, Thresholds, WebhookOptions,
    telegram_url_problem,
};

/// The maximum number of webhooks in a cluster.
const WEBHOOKS_MAX: usize = 16;

/// Converts the settings to options. Validation has already rejected invalid entries.
pub(super) fn options(config: &Config) -> AlarmOptions {
    let settings = &config.alarms;
    AlarmOptions {
        evaluate_every: settings.evaluate_every.into(),
        recover_after: settings.recover_after.into(),
        repeat_every: settings.repeat_every,
        off: settings.off.iter().filter_map(|rule| rule.parse().ok()).collect(),
        severities: settings.severities.iter().filter_map(|text| severity(text).ok()).collect(),
        routes: settings.routes.iter().filter_map(|text| route(text).ok()).collect(),
        console_url: Some(settings.console_url.clone()).filter(|url| !url.is_empty()),
        thresholds: thresholds(settings),
        webhooks: webhooks(settings),
        webhook_timeout: settings.webhook_timeout.into(),
        proxy: Some(ProxyOptions { url: settings.proxy.0.clone(), exceptions: settings.no_proxy.clone() })
            .filter(|proxy| !proxy.url.reveal().is_empty()),
        mail: mail(config),
    }
}

fn thresholds(settings: &AlarmSettings) -> Thresholds {
    Thresholds {
        no_tasktracker_after: settings.no_tasktracker_after.into(),
        backlog_age_max: settings.backlog_age_max,
        backlog_count_max: settings.backlog_count_max,
        backlog_count_after: settings.backlog_count_after.into(),
        failure_percent: settings.failure_percent,
        failure_min_finished: settings.failure_min_finished,
        failure_window: settings.failure_window.into(),
        dead_run_window: settings.dead_run_window.into(),
        cron_lateness_max: settings.cron_lateness_max,
        tasktracker_offline_after: settings.tasktracker_offline_after,
        tasktracker_missed_for: settings.tasktracker_missed_for,
        jobtracker_down_after: settings.jobtracker_down_after,
        clock_skew_max: settings.clock_skew_max,
        no_leader_after: settings.no_leader_after,
        slow_disk_latency: settings.slow_disk_latency,
        slow_disk_after: settings.slow_disk_after.into(),
        feedback_percent: settings.feedback_percent,
        token_expiry_within: settings.token_expiry_within,
        open_files_percent: settings.open_files_percent,
        memory_max: settings.memory_max.0,
    }
}

fn webhooks(settings: &AlarmSettings) -> Vec<WebhookOptions> {
    let secrets: BTreeMap<AlarmTarget, PathBuf> = settings
        .webhook_secrets
        .iter()
        .filter_map(|text| parse_named(text).ok())
        .map(|(name, file)| (name, PathBuf::from(file)))
        .collect();
    let bots: BTreeMap<AlarmTarget, ChatBot> =
        settings.webhook_chats.iter().filter_map(|text| bot(text).ok()).collect();
    let webhook = |(name, url): (AlarmTarget, &str)| WebhookOptions {
        secret_file: secrets.get(&name).cloned(),
        bot: bots.get(&name).copied(),
        url: url.to_owned(),
        name,
    };
    settings.webhooks.iter().filter_map(|text| parse_named(text).ok()).map(webhook).collect()
}

fn mail(config: &Config) -> Option<MailOptions> {
    let smtp = &config.smtp;
    (!smtp.host.is_empty()).then(|| MailOptions {
        host: smtp.host.clone(),
        port: u16::try_from(smtp.port).unwrap_or_default(),
        security: match smtp.security {
            SmtpSecurity::StartTls => MailSecurity::StartTls,
            SmtpSecurity::Tls => MailSecurity::Tls,
            SmtpSecurity::Plain => MailSecurity::Plain,
        },
        user: smtp.user.clone(),
        password_file: smtp.password_file.clone(),
        from: smtp.from.clone(),
        to: smtp.to.clone(),
        batch: smtp.batch.into(),
        timeout: smtp.timeout.into(),
    })
}

/// Returns a failed check for each invalid list entry.
pub(super) fn check_list_entries(config: &Config) -> Vec<Constraint> {
    let settings = &config.alarms;
    let mut rules = Vec::new();
    let mut report =
        |key, problem: Option<String>| rules.extend(problem.map(|problem| (false, key, problem)));
    for rule in &settings.off {
        report("alarms.off", rule.parse::<AlarmRule>().err().map(|error| error.problem));
    }
    for text in &settings.severities {
        report("alarms.severities", severity(text).err());
    }
    report("alarms.console_url", check_console_url(&settings.console_url).err());
    for text in &settings.no_proxy {
        report("alarms.no_proxy", check_proxy_exception(text).err());
    }
    let mut targets = BTreeSet::new();
    for text in &settings.webhooks {
        report("alarms.webhooks", webhook(text, &mut targets).err());
    }
    for text in &settings.webhook_secrets {
        let known = |(name, _)| check_target(&name, &targets);
        report("alarms.webhook_secrets", parse_named(text).and_then(known).err());
    }
    for text in &settings.webhook_chats {
        let known = |(name, _)| check_target(&name, &targets);
        report("alarms.webhook_chats", bot(text).and_then(known).err());
    }
    for webhook in webhooks(settings).iter().filter(|webhook| webhook.bot == Some(ChatBot::Telegram)) {
        let problem = Url::parse(&webhook.url).ok().and_then(|url| telegram_url_problem(&url));
        report(
            "alarms.webhooks",
            problem.map(|problem| format!("the URL of webhook {} {problem}", webhook.name)),
        );
    }
    if !config.smtp.host.is_empty() && !config.smtp.to.is_empty() {
        targets.extend(AlarmTarget::new(MAIL_TARGET));
    }
    for text in &settings.routes {
        let known = |(_, names): (_, BTreeSet<AlarmTarget>)| {
            names.iter().try_for_each(|name| check_target(name, &targets))
        };
        report("alarms.routes", route(text).and_then(known).err());
    }
    let count = settings.webhooks.len();
    report(
        "alarms.webhooks",
        (count > WEBHOOKS_MAX).then(|| format!("has {count} entries; must be at most {WEBHOOKS_MAX}")),
    );
    rules
}

/// A link appends its own fragment, and its recipients must not learn a password.
fn check_console_url(text: &str) -> Result<(), String> {
    let is_valid = |url: Url| {
        ["http", "https"].contains(&url.scheme()) && url.fragment().is_none() && url.password().is_none()
    };
    if text.is_empty() || Url::parse(text).is_ok_and(is_valid) {
        Ok(())
    } else {
        Err("is invalid; expected a URL without a password or `#`, such as https://raftsman.example/".into())
    }
}

/// An entry with a port, a scheme or a wildcard would silently match no host.
fn check_proxy_exception(text: &str) -> Result<(), String> {
    let is_domain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    let (address, prefix) = text.split_once('/').unwrap_or((text, "0"));
    let is_network = match (address.parse::<IpAddr>(), prefix.parse::<u8>()) {
        (Ok(address), Ok(bits)) => bits <= if address.is_ipv4() { 32 } else { 128 },
        _ => false,
    };
    if is_domain || is_network {
        Ok(())
    } else {
        Err(format!("has {text:?}; expected a domain, an IP address or a network, without a port or `*`"))
    }
}

fn bot(text: &str) -> Result<(AlarmTarget, ChatBot), String> {
    let (name, bot) = parse_named(text)?;
    Ok((name, bot.parse()?))
}

/// Parses `NAME=VALUE`.
fn parse_named(text: &str) -> Result<(AlarmTarget, &str), String> {
    let (name, value) = text.split_once('=').ok_or_else(|| format!("has {text:?}; expected NAME=VALUE"))?;
    let name = AlarmTarget::new(name.trim())
        .map_err(|error| format!("has {text:?}, whose name {}", error.problem))?;
    Ok((name, value.trim()))
}

/// No error quotes the entry, because its URL may contain a token. Without a name, the start of the URL would pass for one.
fn webhook(text: &str, targets: &mut BTreeSet<AlarmTarget>) -> Result<(), String> {
    let named =
        parse_named(text).ok().filter(|(name, url)| !name.as_str().contains("://") || url.contains("://"));
    let (name, url) = named.ok_or("has an entry without a valid name; expected NAME=URL")?;
    let is_valid =
        Url::parse(url).is_ok_and(|url| ["http", "https"].contains(&url.scheme()) && url.has_host());
    if !is_valid {
        return Err(format!(
            "webhook {name} has an invalid URL; expected a URL such as https://ops.example/hook"
        ));
    }
    if name.as_str() == MAIL_TARGET || name.as_str().contains('+') {
        return Err(format!(
            "invalid webhook name {name}; a name must not be `{MAIL_TARGET}` or contain `+`"
        ));
    }
    if targets.insert(name.clone()) {
        Ok(())
    } else {
        Err(format!("duplicate webhook name {name}; each name must be unique"))
    }
}

fn check_target(name: &AlarmTarget, targets: &BTreeSet<AlarmTarget>) -> Result<(), String> {
    let names: Vec<&str> = targets.iter().map(AlarmTarget::as_str).collect();
    let all = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    if targets.contains(name) {
        Ok(())
    } else {
        Err(format!("unknown target {name}; configured targets: {all}"))
    }
}

fn parse_rule_entry(text: &str) -> Result<(AlarmRule, &str), String> {
    let (rule, value) = text.split_once('=').ok_or_else(|| format!("has {text:?}; expected RULE=VALUE"))?;
    Ok((rule.trim().parse::<AlarmRule>().map_err(|error| error.problem)?, value.trim()))
}

fn severity(text: &str) -> Result<(AlarmRule, AlarmSeverity), String> {
    let (rule, severity) = parse_rule_entry(text)?;
    Ok((rule, severity.parse::<AlarmSeverity>().map_err(|error| error.problem)?))
}

fn route(text: &str) -> Result<(AlarmRule, BTreeSet<AlarmTarget>), String> {
    let (rule, names) = parse_rule_entry(text)?;
    let names = names.split('+').map(str::trim).filter(|name| !name.is_empty());
    let names: Result<BTreeSet<_>, _> = names.map(AlarmTarget::new).collect();
    Ok((rule, names.map_err(|error| format!("has {text:?}, whose target {}", error.problem))?))
}
