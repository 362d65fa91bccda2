//! Fuzz target for cron expressions. Any input must either be rejected or yield a schedule whose occurrences
//! ascend, are counted correctly and are cheap to compute.

use raftsman_domain::{CronSchedule, DstRule, Millis, Timestamp};

use super::PreparedCron;

/// The number of occurrences computed per expression.
const OCCURRENCES: usize = 64;
/// The number of days in the long range that is counted.
const COUNTED_DAYS: u64 = 1000;

/// The input is one byte for the DST rule, eight bytes for the start time, and then `zone|expression`.
pub fn cron(data: &[u8]) {
    let Some((head, text)) = data.split_first_chunk::<9>() else { return };
    let Ok(text) = std::str::from_utf8(text) else { return };
    let (zone, expression) = text.split_once('|').unwrap_or(("UTC", text));
    let rules =
        [DstRule::Auto, DstRule::SkipSecond, DstRule::SkipFirst, DstRule::ShiftFirst, DstRule::ShiftBoth];
    let dst = rules[usize::from(head[0]) % rules.len()];
    let schedule = CronSchedule { expression: expression.into(), time_zone: zone.into(), dst };
    let Ok(cron) = PreparedCron::new(&schedule) else { return };
    let [_, time @ ..] = *head;
    // Allow times slightly beyond the maximum, which are clamped to it.
    let now = Timestamp::from_millis(u64::from_le_bytes(time) % (Timestamp::MAX.as_millis() + 1000));
    check_occurrences(&cron.anchored_at(now), now);
}

fn check_occurrences(cron: &PreparedCron, now: Timestamp) {
    let times = cron.next_after(now, OCCURRENCES);
    assert_eq!(cron.check_fires(now).is_ok(), !times.is_empty(), "check_fires must agree with next_after");
    assert!(times.first().is_none_or(|first| *first > now), "{now}: {times:?}");
    assert!(times.is_sorted_by(|one, next| one < next), "{times:?}");
    let _ = cron.description();
    let Some(last) = times.last().copied() else { return };
    assert_eq!(cron.count_between(now, last), times.len() as u64, "{now} to {last}: {times:?}");
    assert_eq!(cron.occurrences_between(now, last, OCCURRENCES), times, "up to {last}");
    let tail = cron.last_between(now, last, 3);
    assert_eq!(tail, times[times.len() - tail.len()..], "the last three");
    let _ = cron.format_local(last);
    let far = last + Millis::from_secs(COUNTED_DAYS * 86_400);
    assert!(cron.count_between(now, far) >= times.len() as u64, "{now} to {far}");
}
