//! Crontabs of the kinds that people publish, with the expected outcome of each line.
//!
//! An imported line is `GROUP/PROGRAM EXPRESSION ZONE` and the codes of its notes. A skipped line is `!` and a part of
//! its cause.

use super::{Table, USER, entries, job, schedule};
use crate::{Disposition, Entry};

#[rustfmt::skip]
const SAMPLES: &[(&str, Table, &str, &[&str])] = &[
    ("Debian", Table::System, "\
SHELL=/bin/sh
PATH=/usr/local/sbin:/usr/local/bin:/sbin:/bin:/usr/sbin:/usr/bin
# *  *  *  *  * user-name command
17 * * * * root cd / && run-parts --report /etc/cron.hourly
47 6 * * 7 root test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.weekly; }
", &["admin/run-parts 17 * * * * UTC", "admin/run-parts 47 6 * * 7 UTC"]),
    ("certbot", Table::System, r"0 */12 * * * root test -x /usr/bin/certbot -a \! -d /run/systemd/system && certbot -q renew
", &["admin/certbot 0 */12 * * * UTC CRON_AS_IT_RAN"]),
    ("Laravel", USER, "* * * * * cd /srv/shop && php8.3 artisan schedule:run >> /dev/null 2>&1\n",
        &["default/artisan * * * * * UTC"]),
    ("WordPress", USER, "\
*/15 * * * * wget -q -O - 'https://blog.example/wp-cron.php?doing_wp_cron=1' >/dev/null 2>&1
*/5 * * * * /usr/bin/php /var/www/wp-cron.php
", &["default/wget */15 * * * * UTC", "default/wp-cron */5 * * * * UTC"]),
    ("backups", USER, r"MAILTO=ops@example.com
30 2 * * * pg_dump shop | gzip > /backup/shop-$(date +\%F).gz
MAILTO=''
0 3 * * * tar czf /backup/www-$(date +%F).tgz /var/www
", &["default/pg_dump 30 2 * * * UTC CRON_AS_IT_RAN NOT_CARRIED", "default/tar 0 3 * * * UTC CRON_AS_IT_RAN"]),
    ("flock", USER, "*/10 8-18 * * 1-5 /usr/bin/flock -n /tmp/sync.lock nice -n 19 /opt/sync.sh\n",
        &["default/sync */10 8-18 * * 1-5 UTC"]),
    ("whenever", USER, "\
# Begin Whenever generated tasks for: shop
0 0,12 * * * /bin/bash -l -c 'cd /srv/shop && RAILS_ENV=production bundle exec rake sitemap:refresh --silent'

# End Whenever generated tasks for: shop
", &["default/rake 0 0,12 * * * UTC"]),
    ("busybox", USER, "\
# min hour day month weekday command
*/15 * * * * run-parts /etc/periodic/15min
0 3 * * 6 run-parts /etc/periodic/weekly
", &["default/run-parts */15 * * * * UTC", "default/run-parts 0 3 * * 6 UTC"]),
    ("anacrontab", USER, "\
START_HOURS_RANGE=3-22
1 5 cron.daily nice run-parts /etc/cron.daily
@monthly 45 cron.monthly nice run-parts /etc/cron.monthly
", &["!anacron", "!anacron"]),
    ("sysstat", Table::System, "\
5-55/10 * * * * root command -v debian-sa1 > /dev/null && debian-sa1 1 1
09,39 * * * * www-data /usr/lib/php/sessionclean
", &["admin/debian-sa1 5-55/10 * * * * UTC", "!--node-group www-data=GROUP"]),
    ("aliases", USER, "@reboot /opt/start.sh\n@weekly rotate\n@annually archive\n@every 5m poll\n@dialy clean\n",
        &["!@reboot runs when one host starts", "default/rotate @weekly UTC", "default/archive @annually UTC",
          "!does not know the word", "!does not know the word"]),
    ("cronie", Table::System, "\
RANDOM_DELAY=30
-01 * * * * root run-parts /etc/cron.hourly
RANDOM_DELAY=0
7~7 4 * * * root -n updatedb
", &["admin/run-parts 01 * * * * UTC", "admin/updatedb 7 4 * * * UTC CRON_AS_IT_RAN"]),
    ("time zones", USER, "\
TZ=Europe/Paris
0 9 * * * paris
TZ=
CRON_TZ=Asia/Tokyo
0 9 * * * tokyo
CRON_TZ=Mars/Olympus
0 9 * * * mars
", &["default/paris 0 9 * * * UTC CRON_AS_IT_RAN", "default/tokyo 0 9 * * * Asia/Tokyo CRON_AS_IT_RAN", "!time_zone"]),
    ("names", USER, "0 8 * jan,Jul mon-fri report\n0 8 * * Sunday rest\n0 8 * * 5-7 weekend\n0 8 * * 0-7 always\n",
        &["default/report 0 8 * jan,Jul mon-fri UTC", "default/rest 0 8 * * 0 UTC CRON_AS_IT_RAN",
          "default/weekend 0 8 * * 5-7 UTC", "default/always 0 8 * * * UTC CRON_AS_IT_RAN"]),
    ("both day fields", USER, "30 4 1,15 * 5 either\n0 0 */2 * 1 both\n0 0 */1 * 1 monday\n0 0 1-31 * 1 daily\n",
        &["default/either 30 4 1,15 * 5 UTC CRON_AS_IT_RAN", "!required both",
          "default/monday 0 0 * * 1 UTC CRON_AS_IT_RAN", "default/daily 0 0 * * * UTC CRON_AS_IT_RAN"]),
    ("steps", USER, "*/90 * * * * hourly\n*/30,7 * * * * mixed\n5/15 * * * * open\n*/0 * * * * zero\n0 22-2 * * * night\n",
        &["default/hourly 0 * * * * UTC CRON_AS_IT_RAN", "default/mixed 0,7,30 * * * * UTC CRON_AS_IT_RAN",
          "!such as 5-59", "!invalid step", "!ends before it starts"]),
    ("mail", USER, "0 22 * * 1-5 mail -s 'Late' joe%Joe,%%go home.%\n", &["default/mail 0 22 * * 1-5 UTC CRON_AS_IT_RAN"]),
    ("system table read as a user's", USER, "0 4 * * * root /usr/sbin/logrotate /etc/logrotate.conf\n",
        &["!--table system"]),
    ("user's table read as a system table", Table::System, "0 4 * * * /opt/report.sh --all\n@daily backup\n",
        &["!--table user", "!--table user"]),
    ("mistakes", USER, r"export PATH=/opt/bin
0 0 2 * * ? quartz
60 * * * * minute
0 1 * * /opt/short.sh now
0 1 * * *
PATH=$PATH:/opt/bin
0 1 * * * path
0 1 * * * first \
  --second
", &["!does not know `export`", "!more than five", "!from 0 to 59", "!day of week is missing", "!incomplete",
     "default/path 0 1 * * * UTC CRON_AS_IT_RAN", "!join the lines", "!second line"]),
    ("copied from a web page", USER, "0\u{a0}5 * * * spaces\n0 0 L * * last\n", &["!no-break space", "!day of month"]),
    ("offsets", USER, "CRON_TZ=UTC+3\n@daily posix\nCRON_TZ=Etc/GMT+3\n@daily named\n",
        &["!opposite of the usual sign", "default/named @daily Etc/GMT+3 CRON_AS_IT_RAN"]),
    ("backslashes", USER, r"@daily echo a\\", &["default/echo @daily UTC CRON_AS_IT_RAN"]),
];

fn outcome(entry: &Entry) -> String {
    if let Disposition::Skipped(note) = &entry.disposition {
        return format!("!{}", note.message);
    }
    let (program, _hash) = entry.task_id.rsplit_once('-').expect("a task id ends with a hash");
    let notes: String = entry.notes.iter().map(|note| format!(" {}", note.reason)).collect();
    let cron = schedule(entry);
    format!("{}/{program} {} {}{notes}", job(entry).node_group, cron.expression, cron.time_zone)
}

#[test]
fn samples_give_the_expected_jobs_or_causes() {
    for (name, table, text, expected) in SAMPLES {
        let found: Vec<String> = entries(table.clone(), text).iter().map(outcome).collect();
        assert_eq!(found.len(), expected.len(), "{name}: {found:#?}");
        for (found, expected) in found.iter().zip(*expected) {
            match expected.strip_prefix('!') {
                Some(cause) => assert!(found.starts_with('!') && found.contains(cause), "{name}: {found}"),
                None => assert_eq!(found, expected, "{name}"),
            }
        }
    }
}

#[test]
fn line_ends_byte_order_marks_tabs_and_comments_change_nothing() {
    let summary = |table: &Table, text: &str| {
        let summarize = |entry: &Entry| {
            let is_imported = matches!(entry.disposition, Disposition::Import(_));
            (entry.task_id.clone(), outcome(entry), is_imported.then(|| job(entry).payload.clone()))
        };
        entries(table.clone(), text).iter().map(summarize).collect::<Vec<_>>()
    };
    // Tabs replace only separators, because a tab inside a command changes the script.
    let with_tabs = |line: &str| {
        let separators = if line.starts_with('@') { 1 } else { 5 };
        format!("\t{}\n", line.replacen(' ', "\t", separators))
    };
    for (name, table, text, _) in SAMPLES {
        let variants: [String; 6] = [
            text.replace('\n', "\r\n"),
            text.replace('\n', "\r"),
            format!("\u{feff}{text}"),
            text.lines().map(with_tabs).collect(),
            text.lines().map(|line| format!("\n  # A note, 100% 'harmless\n{line}\n")).collect(),
            text.trim_end().to_owned(),
        ];
        for variant in variants {
            assert_eq!(summary(table, &variant), summary(table, text), "{name}: {variant:?}");
        }
    }
}
