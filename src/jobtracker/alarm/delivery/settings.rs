//! Validates the settings of a target, and describes targets without their credentials. No error quotes a URL or a
//! secret.

use std::str::FromStr;

use raftsman_domain::{AlarmRule, AlarmTarget, FieldError, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::extension::RouteExtension;
use raftsman_state_machine::schema::target::{TargetFormat, TargetRoute, TargetRow, WriteOnly};
use raftsman_state_machine::{BaseError, ReadRows, Rows};
use reqwest::Url;

use super::queue::{Queue, Recipient};
use super::{TargetView, is_address, pagerduty, send, telegram_url_problem};
use crate::JobTracker;
use crate::node_state::alarm_targets::{self, Origin, Target};

const URL_BYTES_MAX: usize = 2048;
const SECRET_BYTES_MAX: usize = 1024;
/// The limit for the recipients and for each list of a route.
const ENTRIES_MAX: usize = 64;
/// Room for the 254 bytes that SMTP allows, and a name.
const ADDRESS_BYTES_MAX: usize = 320;

const FORMATS: [(TargetFormat, pb::TargetFormat); 10] = [
    (TargetFormat::Webhook, pb::TargetFormat::Webhook),
    (TargetFormat::Slack, pb::TargetFormat::Slack),
    (TargetFormat::PagerDuty, pb::TargetFormat::Pagerduty),
    (TargetFormat::DingTalk, pb::TargetFormat::Dingtalk),
    (TargetFormat::Feishu, pb::TargetFormat::Feishu),
    (TargetFormat::WeCom, pb::TargetFormat::Wecom),
    (TargetFormat::Mail, pb::TargetFormat::Mail),
    (TargetFormat::Teams, pb::TargetFormat::Teams),
    (TargetFormat::Discord, pb::TargetFormat::Discord),
    (TargetFormat::Telegram, pb::TargetFormat::Telegram),
];

impl JobTracker {
    /// Returns the settings that the request gives a target whose current settings are `stored`.
    pub fn target_settings(
        &self,
        request: pb::SetTargetRequest,
        stored: Option<&TargetRow>,
    ) -> Result<TargetRow, Vec<FieldError>> {
        let row = parse(request, stored)?;
        if row.format == TargetFormat::Mail && self.options().alarms.mail.is_none() {
            let problem = format!("is mail, but {}", send::no_smtp_server(self.name()));
            return Err(vec![FieldError::new("format", problem)]);
        }
        Ok(row)
    }

    /// Describes the configured and the stored targets for the API.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn describe_targets(
        &self,
        rows: &Rows<'_>,
        now: Timestamp,
    ) -> Result<Vec<pb::AlarmTarget>, BaseError> {
        let options = &self.options().alarms;
        let targets = alarm_targets::all(options, rows.targets()?);
        let mut queue = if targets.is_empty() { Queue::default() } else { Queue::read(rows, options, now)? };
        queue.add_local(&self.alarms().local.borrow(), &[]);
        let describe = |target: &Target| -> Result<pb::AlarmTarget, BaseError> {
            let queued_reports = rows.reports(&target.name)?.map_or(0, |row| row.reports.len() as u64);
            Ok(pb::AlarmTarget {
                queued_reports,
                ..self.describe_target(target, self.target_view(target, &queue, now))
            })
        };
        targets.iter().map(describe).collect()
    }

    /// Returns the statistics of each target. They cover only deliveries that this node attempted.
    pub fn alarm_targets(&self) -> Vec<TargetView> {
        self.target_views()
    }

    /// Reads the stored targets, and returns the statistics of these and the configured ones. Only the leader counts
    /// the notifications about the cluster's alarms.
    pub(crate) fn target_views(&self) -> Vec<TargetView> {
        let (options, now, is_leader) = (&self.options().alarms, self.now(), self.leader().is_some());
        let read = |rows: &Rows<'_>| -> Result<_, BaseError> {
            let targets = alarm_targets::all(options, rows.targets()?);
            let is_needed = is_leader && !targets.is_empty();
            Ok((targets, if is_needed { Queue::read(rows, options, now)? } else { Queue::default() }))
        };
        // A disk failure here also fails the next log entry, which stops the node.
        let (targets, mut queue) = self.with_state(|machine| read(machine.tables())).unwrap_or_default();
        queue.add_local(&self.alarms().local.borrow(), &[]);
        targets.iter().map(|target| self.target_view(target, &queue, now)).collect()
    }

    fn target_view(&self, target: &Target, queue: &Queue, now: Timestamp) -> TargetView {
        let statistics = self.alarms().statistics.lock().get(&target.name).cloned().unwrap_or_default();
        let pending =
            queue.pending(Recipient { target, since: statistics.since }, &self.options().alarms, now);
        TargetView {
            name: target.name.clone(),
            kind: if target.settings.format == TargetFormat::Mail { "mail" } else { "webhook" },
            sent: statistics.sent,
            failed: statistics.failed,
            error: statistics.error,
            queued: pending.len() as u64,
            merged: pending.iter().map(|notification| notification.merged).sum(),
        }
    }

    fn describe_target(&self, target: &Target, view: TargetView) -> pb::AlarmTarget {
        let settings = &target.settings;
        let (has_secret, rules) = match &target.origin {
            Origin::Configured { secret_file } => {
                (secret_file.is_some(), self.configured_rules(&target.name))
            }
            Origin::Stored => (!settings.secret.reveal().is_empty(), settings.route.rules.clone()),
        };
        let format = FORMATS.iter().find(|(format, _)| *format == settings.format.service());
        let leader_error = || self.alarms().leader_errors.lock().get(target.name.as_str()).cloned();
        let url = Url::parse(settings.url.reveal()).ok();
        pb::AlarmTarget {
            name: view.name.to_string(),
            kind: view.kind.to_owned(),
            sent: view.sent,
            failed: view.failed,
            error: view.error.or_else(leader_error).unwrap_or_default(),
            format: format.map_or(pb::TargetFormat::Unspecified, |(_, wire)| *wire).into(),
            configured: target.origin != Origin::Stored,
            route: Some(pb::TargetRoute {
                node_groups: texts(&settings.route.node_groups),
                owners: texts(&settings.route.owners),
                tags: texts(&settings.route.tags),
                rules: texts(&rules),
                reports: settings.route.extension.reports,
            }),
            host: url.as_ref().and_then(Url::host_str).unwrap_or_default().to_owned(),
            has_secret,
            recipients: settings.recipients.clone(),
            queued: view.queued,
            merged: view.merged,
            incidents: settings.format == TargetFormat::IncidentWebhook,
            queued_reports: 0,
        }
    }

    /// Returns the rules that `alarms.routes` leaves to a configured target, or none if it receives all.
    fn configured_rules(&self, name: &AlarmTarget) -> Vec<AlarmRule> {
        let is_routed = |rule: &AlarmRule| self.options().alarms.is_routed_to(name, *rule);
        let rules: Vec<AlarmRule> = AlarmRule::ALL.iter().copied().filter(is_routed).collect();
        if rules.len() == AlarmRule::ALL.len() { Vec::new() } else { rules }
    }
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

fn parse(request: pb::SetTargetRequest, stored: Option<&TargetRow>) -> Result<TargetRow, Vec<FieldError>> {
    let Some(&(format, _)) = FORMATS.iter().find(|(_, wire)| *wire == request.format()) else {
        let problem = "is missing; give webhook, slack, teams, discord, telegram, pagerduty, dingtalk, feishu, wecom or mail";
        return Err(vec![FieldError::new("format", problem)]);
    };
    let stored = stored.filter(|stored| stored.format.service() == format);
    let url = match stored {
        _ if !request.url.is_empty() => WriteOnly::new(request.url),
        Some(stored) => stored.url.clone(),
        None if format == TargetFormat::PagerDuty => WriteOnly::new(pagerduty::DEFAULT_URL.into()),
        None => WriteOnly::default(),
    };
    // A secret stays with its URL. Otherwise a caller could read it by pointing the target at their own server.
    let kept = || stored.filter(|stored| stored.url == url).map(|stored| stored.secret.clone());
    let secret = request.secret.map(WriteOnly::new).or_else(kept).unwrap_or_default();
    let problems = [
        ("url", url_problem(format, url.reveal())),
        ("secret", secret_problem(format, secret.reveal())),
        ("recipients", recipients_problem(format, &request.recipients)),
    ];
    let mut errors: Vec<FieldError> =
        problems.into_iter().filter_map(|(field, problem)| Some(FieldError::new(field, problem?))).collect();
    let route = request.route.unwrap_or_default();
    let route = TargetRoute {
        node_groups: parse_list("route.node_groups", &route.node_groups, &mut errors),
        owners: parse_list("route.owners", &route.owners, &mut errors),
        tags: parse_list("route.tags", &route.tags, &mut errors),
        rules: parse_list("route.rules", &route.rules, &mut errors),
        extension: RouteExtension { reports: route.reports },
    };
    if route.extension.reports && format == TargetFormat::PagerDuty {
        let problem = "is set, but a report must not page anybody; send reports to a chat, an email target or a webhook";
        errors.push(FieldError::new("route.reports", problem));
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let format = if request.incidents && format == TargetFormat::Webhook {
        TargetFormat::IncidentWebhook
    } else {
        format
    };
    Ok(TargetRow { format, url, secret, recipients: request.recipients, route })
}

fn url_problem(format: TargetFormat, url: &str) -> Option<String> {
    if format == TargetFormat::Mail {
        return (!url.is_empty()).then(|| "is set, but an email target has no URL; remove it".into());
    }
    if url.is_empty() {
        return Some("is missing; give the URL to which notifications are posted".into());
    }
    if url.len() > URL_BYTES_MAX {
        return Some(format!("has {} bytes; at most {URL_BYTES_MAX} are allowed", url.len()));
    }
    match Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https")) {
        None => Some("is not a valid URL; give one that starts with https:// or http://".into()),
        Some(url) if format == TargetFormat::Telegram => telegram_url_problem(&url).map(str::to_owned),
        Some(_) => None,
    }
}

fn secret_problem(format: TargetFormat, secret: &str) -> Option<String> {
    match format {
        TargetFormat::PagerDuty if secret.is_empty() => {
            Some("is missing; give the integration key of the PagerDuty service".into())
        }
        TargetFormat::Slack
        | TargetFormat::WeCom
        | TargetFormat::Teams
        | TargetFormat::Discord
        | TargetFormat::Telegram
        | TargetFormat::Mail
            if !secret.is_empty() =>
        {
            Some("is set, but this format does not use a secret; remove it".into())
        }
        _ => (secret.len() > SECRET_BYTES_MAX)
            .then(|| format!("has {} bytes; at most {SECRET_BYTES_MAX} are allowed", secret.len())),
    }
}

fn recipients_problem(format: TargetFormat, recipients: &[String]) -> Option<String> {
    if format != TargetFormat::Mail {
        return (!recipients.is_empty())
            .then(|| "is set, but only an email target has recipients; remove them".into());
    }
    if !(1..=ENTRIES_MAX).contains(&recipients.len()) {
        return Some(format!("has {} entries; give 1 to {ENTRIES_MAX} email addresses", recipients.len()));
    }
    recipients.iter().find_map(|address| {
        if address.len() > ADDRESS_BYTES_MAX {
            return Some(format!(
                "has an address of {} bytes; at most {ADDRESS_BYTES_MAX} are allowed",
                address.len()
            ));
        }
        (address.contains(char::is_control) || !is_address(address))
            .then(|| format!("contains {address:?}; expected an email address such as ops@example.com"))
    })
}

/// Parses a list of a route, and returns it sorted and without duplicates.
fn parse_list<T: FromStr<Err = FieldError> + Ord>(
    field: &'static str,
    texts: &[String],
    errors: &mut Vec<FieldError>,
) -> Vec<T> {
    if texts.len() > ENTRIES_MAX {
        errors.push(FieldError::new(
            field,
            format!("has {} entries; at most {ENTRIES_MAX} are allowed", texts.len()),
        ));
        return Vec::new();
    }
    let mut values = Vec::new();
    for (index, text) in texts.iter().enumerate() {
        match text.parse::<T>() {
            Ok(value) => values.push(value),
            Err(error) => errors.push(FieldError::new(format!("{field}[{index}]"), error.problem)),
        }
    }
    values.sort();
    values.dedup();
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(format: pb::TargetFormat, url: &str, secret: Option<&str>) -> pb::SetTargetRequest {
        let (url, secret) = (url.to_owned(), secret.map(str::to_owned));
        pb::SetTargetRequest {
            target: "ops".into(),
            format: format.into(),
            url,
            secret,
            ..Default::default()
        }
    }

    fn invalid_fields(request: pb::SetTargetRequest) -> Vec<String> {
        let errors = parse(request, None).unwrap_err();
        assert!(!format!("{errors:?}").contains("hidden"), "{errors:?}");
        errors.iter().map(|error| error.field.to_string()).collect()
    }

    #[test]
    fn pagerduty_has_a_default_url_and_needs_a_key() {
        let row = parse(request(pb::TargetFormat::Pagerduty, "", Some("key")), None).unwrap();
        assert_eq!(row.url.reveal(), "https://events.pagerduty.com/v2/enqueue");
        assert_eq!(invalid_fields(request(pb::TargetFormat::Pagerduty, "", None)), ["secret"]);
    }

    #[test]
    fn pagerduty_gets_no_reports_and_telegram_needs_a_chat() {
        let mut pager = request(pb::TargetFormat::Pagerduty, "", Some("key"));
        pager.route = Some(pb::TargetRoute { reports: true, ..Default::default() });
        assert_eq!(invalid_fields(pager), ["route.reports"]);
        for url in ["bothidden/sendMessage", "bothidden/sendMessage?chat_id=", "bothidden?chat_id=1"] {
            let url = format!("https://chat.example/{url}");
            assert_eq!(invalid_fields(request(pb::TargetFormat::Telegram, &url, None)), ["url"]);
        }
    }

    #[test]
    fn secret_is_kept_only_with_its_url_and_format() {
        use pb::TargetFormat::{Feishu, Webhook};
        let stored = parse(request(Webhook, "https://a.example/", Some("key")), None).unwrap();
        let secret = |format, url, secret| parse(request(format, url, secret), Some(&stored)).unwrap().secret;
        assert_eq!(parse(request(Webhook, "", None), Some(&stored)).unwrap(), stored);
        assert_eq!(secret(Webhook, "https://a.example/", None).reveal(), "key");
        assert_eq!(secret(Webhook, "", Some("")).reveal(), "");
        assert_eq!(secret(Webhook, "https://b.example/", None).reveal(), "");
        assert_eq!(secret(Feishu, "https://a.example/", None).reveal(), "");
        assert!(parse(request(Feishu, "", None), Some(&stored)).is_err());
    }

    #[test]
    fn webhook_keeps_its_url_and_secret_when_it_opts_in_to_incidents_or_out() {
        let plain =
            parse(request(pb::TargetFormat::Webhook, "https://a.example/", Some("key")), None).unwrap();
        let change =
            |incidents| pb::SetTargetRequest { incidents, ..request(pb::TargetFormat::Webhook, "", None) };
        let grouped = parse(change(true), Some(&plain)).unwrap();
        assert_eq!(grouped.format, TargetFormat::IncidentWebhook);
        assert_eq!(parse(change(false), Some(&grouped)).unwrap(), plain);
    }

    #[test]
    fn all_invalid_fields_are_named_without_quoting_credentials() {
        let mut slack = request(pb::TargetFormat::Slack, "ftp://a.example/hidden", Some("hidden"));
        slack.recipients = vec!["ops@example.com".into()];
        let (owners, rules) = (vec!["a".into(); ENTRIES_MAX + 1], vec!["job_failed".into(), "failed".into()]);
        slack.route = Some(pb::TargetRoute { owners, rules, ..Default::default() });
        assert_eq!(invalid_fields(slack), ["url", "secret", "recipients", "route.owners", "route.rules[1]"]);
        let (url, secret) = (format!("https://a.example/{}", "hidden".repeat(400)), "hidden".repeat(200));
        assert_eq!(
            invalid_fields(request(pb::TargetFormat::Webhook, &url, Some(&secret))),
            ["url", "secret"]
        );
        let mut mail = request(pb::TargetFormat::Mail, "", None);
        mail.recipients = vec!["ops@example.com\r\nBcc: other@example.com".into()];
        assert_eq!(invalid_fields(mail), ["recipients"]);
        assert_eq!(invalid_fields(request(pb::TargetFormat::Unspecified, "", None)), ["format"]);
    }
}
