//! Differential test of the calendar against a minute-by-minute scan of four years in nine time zones.
//!
//! The scan shares only the time zone data with the calendar. It gets the local time of every minute from
//! jiff and matches it with its own parser. It is deliberately slow and simple.
//!
//! `RAFTSMAN_SEED=7 make test-slow ONLY=brute_force` replays one seed. Each run counts the rare cases that it covered
//! and fails if there are too few.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp as Instant;
use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use raftsman_domain::{CronSchedule, DstRule, Millis, Timestamp};

use super::PreparedCron;

/// The time zone and start of each scan. They cover gaps of an hour, half an hour and a day, gaps and
/// overlaps at midnight, and zones without transitions.
const SCANS: [(&str, &str); 9] = [
    ("UTC", "2097-01-01T00:00:00Z"),
    ("Asia/Kathmandu", "2024-01-01T00:00:00Z"),
    ("America/New_York", "2024-01-01T00:00:00Z"),
    ("Europe/London", "2026-01-01T00:00:00Z"),
    ("Australia/Lord_Howe", "2024-01-01T00:00:00Z"),
    ("America/Sao_Paulo", "2015-06-01T00:00:00Z"),
    ("Pacific/Apia", "2009-06-01T00:00:00Z"),
    ("America/Havana", "2024-01-01T00:00:00Z"),
    ("America/Ciudad_Juarez", "2021-06-01T00:00:00Z"),
];
const SCAN_DAYS: i64 = 4 * 365 + 1;
const EXPRESSIONS_PER_SCAN: usize = 14;

const RULES: [DstRule; 5] =
    [DstRule::Auto, DstRule::SkipSecond, DstRule::SkipFirst, DstRule::ShiftFirst, DstRule::ShiftBoth];

/// Counts of the rare cases that a run must cover.
#[derive(Debug, Default)]
struct Coverage {
    gap: u64,
    overlap: u64,
    shifted_onto_regular: u64,
    year_end: u64,
    leap_day: u64,
    both_days: u64,
    special_day: u64,
    wrapped: u64,
    occurrences: u64,
    never_fired: u64,
}

impl Coverage {
    fn check(&self) {
        println!("{self:?}");
        for (case, count, least) in [
            ("gaps", self.gap, 50),
            ("overlaps", self.overlap, 50),
            ("shifted onto a regular time", self.shifted_onto_regular, 5),
            ("ends of a year", self.year_end, 15),
            ("leap days", self.leap_day, 10),
            ("both days restricted", self.both_days, 3),
            ("special days", self.special_day, 20),
            ("wrapped ranges", self.wrapped, 10),
            ("occurrences", self.occurrences, 100_000),
        ] {
            assert!(count >= least, "covered only {count} {case}: {self:?}");
        }
        assert!(self.never_fired < 30, "too many expressions never fired in four years: {self:?}");
    }
}

/// A SplitMix64 random number generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % sides
    }
    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len() as u64) as usize]
    }
}

// -- The reference scan --

/// One elapsed minute and the local time at its start. All offsets in the scanned periods are whole minutes.
#[derive(Clone, Copy)]
struct ElapsedMinute {
    at: i64,
    wall: i64,
}

/// A local minute that a gap skipped, with the UTC time that it has under the previous offset.
#[derive(Clone, Copy)]
struct SkippedMinute {
    shifted: i64,
    wall: i64,
}

struct Scan {
    zone: &'static str,
    from: i64,
    until: i64,
    elapsed: Vec<ElapsedMinute>,
    missing: Vec<SkippedMinute>,
    /// The local minutes that occurred twice.
    twice: BTreeSet<i64>,
}

fn scan(name: &'static str, from: &str) -> Scan {
    let zone = TimeZoneDatabase::bundled().get(name).unwrap();
    let from = from.parse::<Instant>().unwrap().as_second();
    let until = from + SCAN_DAYS * 86_400;
    let mut scan = Scan { zone: name, from, until, elapsed: vec![], missing: vec![], twice: BTreeSet::new() };
    // Scan two extra days at each end, because a shift can move a time from there into the four years.
    for at in (from - 2 * 86_400..until + 2 * 86_400).step_by(60) {
        let wall = at + offset(&zone, at);
        if let Some(last) = scan.elapsed.last().copied() {
            let expected = last.wall + 60;
            for wall in (expected..wall).step_by(60) {
                scan.missing.push(SkippedMinute { shifted: wall - (last.wall - last.at), wall });
            }
            scan.twice.extend((wall..expected).step_by(60));
        }
        scan.elapsed.push(ElapsedMinute { at, wall });
    }
    scan
}

fn offset(zone: &TimeZone, second: i64) -> i64 {
    i64::from(zone.to_offset(Instant::from_second(second).unwrap()).seconds())
}

/// An independent definition of the DST rules. Returns whether times in a gap are shifted, and whether each
/// pass of an overlap fires.
fn shifts_and_pass(rule: DstRule, every_hour: bool) -> (bool, [bool; 2]) {
    match rule {
        DstRule::Auto if every_hour => (false, [true, true]),
        DstRule::Auto | DstRule::ShiftFirst => (true, [true, false]),
        DstRule::SkipSecond => (false, [false, true]),
        DstRule::SkipFirst => (false, [true, false]),
        DstRule::ShiftBoth => (true, [true, true]),
    }
}

impl Scan {
    /// Returns all seconds at which the expression fires, in ascending order.
    fn fires(&self, reference: &ReferenceCron, rule: DstRule, coverage: &mut Coverage) -> Vec<i64> {
        let (shifts, passes) = shifts_and_pass(rule, reference.every_hour);
        let mut seen = BTreeMap::new();
        let mut minutes = vec![];
        let mut cached_day = (i64::MIN, false);
        for elapsed in &self.elapsed {
            if !reference.matches(elapsed.wall, &mut cached_day) {
                continue;
            }
            if self.twice.contains(&elapsed.wall) {
                let pass = seen.entry(elapsed.wall).and_modify(|pass| *pass += 1).or_insert(0usize);
                coverage.overlap += 1;
                if passes[*pass] {
                    minutes.push(elapsed.at);
                }
            } else {
                minutes.push(elapsed.at);
            }
        }
        let mut shifted = vec![];
        for missing in &self.missing {
            if reference.matches(missing.wall, &mut cached_day) {
                coverage.gap += 1;
                if shifts {
                    coverage.shifted_onto_regular +=
                        u64::from(minutes.binary_search(&missing.shifted).is_ok());
                    shifted.push(missing.shifted);
                }
            }
        }
        minutes.extend(shifted);
        minutes.sort_unstable();
        minutes.dedup();
        let seconds =
            minutes.iter().flat_map(|minute| reference.seconds.iter().map(move |second| minute + second));
        seconds.filter(|second| (self.from..self.until).contains(second)).collect()
    }
}

// -- The reference parser --

struct ReferenceCron {
    seconds: BTreeSet<i64>,
    /// Which minutes of a day match.
    minutes_of_day: Vec<bool>,
    every_hour: bool,
    months: BTreeSet<i64>,
    years: Option<BTreeSet<i64>>,
    day_of_month: String,
    weekday: String,
    quartz: bool,
}

const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];

impl ReferenceCron {
    fn parse(text: &str) -> ReferenceCron {
        let mut fields: Vec<&str> = text.split(' ').collect();
        let quartz = fields.len() > 5;
        if !quartz {
            fields.insert(0, "0");
        }
        let numbers = |text: &str, low, high, names: &[&str]| -> BTreeSet<i64> {
            (low..=high).filter(|value| field_matches(text, *value, low, high, names)).collect()
        };
        let (minutes, hours) = (numbers(fields[1], 0, 59, &[]), numbers(fields[2], 0, 23, &[]));
        ReferenceCron {
            seconds: numbers(fields[0], 0, 59, &[]),
            minutes_of_day: (0..1440)
                .map(|m| hours.contains(&(m / 60)) && minutes.contains(&(m % 60)))
                .collect(),
            every_hour: hours.len() == 24,
            months: numbers(fields[4], 1, 12, &MONTHS),
            years: fields.get(6).map(|years| numbers(years, 1970, 2199, &[])),
            day_of_month: fields[3].into(),
            weekday: fields[5].into(),
            quartz,
        }
    }

    fn matches(&self, wall: i64, cached_day: &mut (i64, bool)) -> bool {
        if !self.minutes_of_day[(wall.rem_euclid(86_400) / 60) as usize] {
            return false;
        }
        let day = wall.div_euclid(86_400);
        if cached_day.0 != day {
            *cached_day = (day, self.matches_day(civil(day * 86_400).date()));
        }
        cached_day.1
    }

    fn matches_day(&self, date: Date) -> bool {
        let by_month = self.day_of_month.split(',').any(|item| matches_day_of_month(item, date));
        let by_week = self.weekday.split(',').any(|item| self.matches_weekday(item, date));
        let any = |field: &str| field == "*" || field == "?";
        let days = if any(&self.day_of_month) || any(&self.weekday) {
            by_month && by_week
        } else {
            by_month || by_week
        };
        days && self.months.contains(&i64::from(date.month()))
            && self.years.as_ref().is_none_or(|years| years.contains(&i64::from(date.year())))
    }

    fn matches_weekday(&self, item: &str, date: Date) -> bool {
        let today = i64::from(date.weekday().to_sunday_zero_offset());
        let number = |text: &str| {
            let named = WEEKDAYS.iter().position(|name| *name == text).map(|index| index as i64);
            named
                .or_else(|| text.parse::<i64>().ok().map(|n| if self.quartz { n - 1 } else { n % 7 }))
                .unwrap()
        };
        let day = i64::from(date.day());
        if item == "*" || item == "?" {
            true
        } else if item == "L" {
            today == 6
        } else if let Some((weekday, nth)) = item.split_once('#') {
            today == number(weekday) && (day + 6) / 7 == nth.parse::<i64>().unwrap()
        } else if let Some(weekday) = item.strip_suffix('L') {
            today == number(weekday) && day + 7 > i64::from(date.days_in_month())
        } else if let Some((from, to)) = item.split_once('-') {
            let (from, to) = (number(from), number(to));
            if from <= to { (from..=to).contains(&today) } else { today >= from || today <= to }
        } else {
            today == number(item)
        }
    }
}

/// Returns whether `value` matches a list of `*`, `*/n`, `a/n`, `a-b`, `a-b/n` or `a`. Ranges may wrap
/// around.
fn field_matches(text: &str, value: i64, low: i64, high: i64, names: &[&str]) -> bool {
    let number = |text: &str| {
        let named = names.iter().position(|name| *name == text).map(|index| index as i64 + low);
        named.or_else(|| text.parse().ok()).unwrap()
    };
    text.split(',').any(|item| {
        let (range, step) =
            item.split_once('/').map_or((item, 1), |(range, step)| (range, step.parse().unwrap()));
        let (from, to) = match range.split_once('-') {
            _ if range == "*" => (low, high),
            Some((from, to)) => (number(from), number(to)),
            None if item.contains('/') => (number(range), high),
            None => (number(range), number(range)),
        };
        let to = if to < from { to + high - low + 1 } else { to };
        let later = if value < from { value + high - low + 1 } else { value };
        later <= to && (later - from) % step == 0
    })
}

fn matches_day_of_month(item: &str, date: Date) -> bool {
    if item == "*" || item == "?" {
        return true;
    }
    let last = i64::from(date.days_in_month());
    let day = i64::from(date.day());
    let (named, near) = item.strip_suffix('W').map_or((item, false), |named| (named, true));
    let wanted = match named.strip_prefix('L') {
        Some("") => last,
        Some(back) => last + back.parse::<i64>().unwrap(),
        None if near => named.parse().unwrap(),
        None => return field_matches(item, day, 1, 31, &[]),
    };
    if !near {
        return day == wanted;
    }
    // Find the nearest Monday to Friday in the month by trying increasing distances.
    let works = |day: i64| {
        let date =
            (1..=last).contains(&day).then(|| Date::new(date.year(), date.month(), day as i8).unwrap());
        date.is_some_and(|date| !matches!(date.weekday().to_sunday_zero_offset(), 0 | 6))
    };
    (1..=last).contains(&wanted)
        && [0, -1, 1, -2, 2].into_iter().map(|away| wanted + away).find(|near| works(*near)) == Some(day)
}

fn civil(wall: i64) -> DateTime {
    Offset::UTC.to_datetime(Instant::from_second(wall).unwrap())
}

// -- Random expressions --

/// Generates an expression that is biased towards the hours of DST transitions.
fn expression(rng: &mut Rng) -> String {
    let minute =
        rng.pick(&["0", "30", "15", "45", "0/30", "*/20", "10,50", "5-59/27", "50-10/10", "59", "*"]);
    let hours = [
        "0", "1", "2", "3", "23", "0,12", "1,2,3", "*", "*", "*/2", "1-23/2", "22-2", "0-23", "1-3", "12",
        "9-17/4", "2,3",
    ];
    let hour = rng.pick(&hours);
    let month = rng.pick(&["*", "*", "*", "*", "3,10,11", "NOV-FEB", "FEB", "*/3", "1/5", "DEC"]);
    let (day, weekday) = days(rng);
    if rng.below(3) == 0 {
        let (day, weekday) = vixie_days(rng, day, weekday);
        return format!("{minute} {hour} {day} {month} {weekday}");
    }
    let second = rng.pick(&["0", "0", "0", "30", "59", "0/20", "55-5/5"]);
    let year =
        rng.pick(&["", "", "", " *", " */2", " 2010-2027", " 2011,2018,2025,2026,2099-2101", " 2011-2101/3"]);
    format!("{second} {minute} {hour} {day} {month} {weekday}{year}")
}

fn days(rng: &mut Rng) -> (&'static str, &'static str) {
    match rng.below(4) {
        0 => ("*", "?"),
        1 => {
            let days = [
                "1", "15", "29", "30", "31", "*/2", "28-3", "L", "LW", "L-2", "L-2W", "15W", "1W", "31W",
                "1,15", "L,10", "29,L-1",
            ];
            (rng.pick(&days), "?")
        }
        2 => {
            let weekdays = [
                "SUN", "MON-FRI", "FRI-MON", "2-6", "1", "7", "L", "SUNL", "6L", "SUN#2", "1#1", "6#5",
                "SAT,SUN", "SUNL,WED",
            ];
            ("?", rng.pick(&weekdays))
        }
        _ => ("?", "*"),
    }
}

/// Adapts the day fields to the five-field dialect, which may restrict both of them and has no bare `L`
/// weekday.
fn vixie_days(rng: &mut Rng, day: &'static str, weekday: &'static str) -> (&'static str, &'static str) {
    if rng.below(3) == 0 {
        return (
            rng.pick(&["1", "13", "1,15", "L", "28-3"]),
            rng.pick(&["FRI", "0", "7", "5-7", "1-5", "5L", "7#1"]),
        );
    }
    let renumbered = match weekday {
        "7" | "L" => "6",
        "1" => "0",
        "2-6" => "1-5",
        same => same,
    };
    (day, renumbered)
}

// -- The comparison --

fn timestamp(second: i64) -> Timestamp {
    Timestamp::from_millis(second as u64 * 1000)
}

fn just_before(second: i64) -> Timestamp {
    timestamp(second) - Millis::new(1)
}

fn compare(scan: &Scan, text: &str, rule: DstRule, rng: &mut Rng, coverage: &mut Coverage) {
    let schedule = CronSchedule { expression: text.into(), time_zone: scan.zone.into(), dst: rule };
    let cron = PreparedCron::new(&schedule).unwrap_or_else(|errors| panic!("{text}: {errors:?}"));
    let case = format!("{text:?} in {} by {rule:?}", scan.zone);
    let expected = scan.fires(&ReferenceCron::parse(text), rule, coverage);
    record_coverage(scan, text, &expected, coverage);

    let (after, until) = (just_before(scan.from), just_before(scan.until));
    let mut found = cron.occurrences(after);
    for second in &expected {
        assert_eq!(found.next(), Some(timestamp(*second)), "{case}: the scan expects {}", timestamp(*second));
    }
    let beyond = found.next();
    assert!(beyond.is_none_or(|beyond| beyond > until), "{case}: {beyond:?} is not in the scan");
    assert_eq!(cron.count_between(after, until), expected.len() as u64, "{case}");
    let last: Vec<_> = expected[expected.len().saturating_sub(3)..].iter().copied().map(timestamp).collect();
    assert_eq!(cron.last_between(after, until, 3), last, "{case}");
    for _ in 0..8 {
        compare_from(scan, &cron, &expected, rng, &case);
    }
}

/// Compares the results from a random starting time, as the planner would request them.
fn compare_from(scan: &Scan, cron: &PreparedCron, expected: &[i64], rng: &mut Rng, case: &str) {
    let length = (scan.until - scan.from) as u64;
    let near_a_change = |rng: &mut Rng| {
        let change = scan.missing.get(rng.below(scan.missing.len().max(1) as u64) as usize);
        change.map(|change| change.shifted + rng.below(7200) as i64 - 3600)
    };
    let second = near_a_change(rng).filter(|_| rng.below(2) == 0);
    let from = second.unwrap_or(scan.from + rng.below(length) as i64).clamp(scan.from, scan.until);
    let until = from + rng.below((scan.until - from + 1) as u64) as i64;
    let start = expected.partition_point(|second| *second <= from);
    let end = expected.partition_point(|second| *second <= until);
    let next: Vec<_> = expected[start..].iter().take(4).copied().map(timestamp).collect();
    let found = cron.next_after(timestamp(from), 4);
    assert_eq!(found[..next.len().min(found.len())], next, "{case} after {}", timestamp(from));
    let count = cron.count_between(timestamp(from), timestamp(until));
    assert_eq!(count, (end - start) as u64, "{case} from {} to {}", timestamp(from), timestamp(until));
}

fn record_coverage(scan: &Scan, text: &str, expected: &[i64], coverage: &mut Coverage) {
    let fields: Vec<&str> = text.split(' ').collect();
    let (day, weekday) = if fields.len() == 5 { (fields[2], fields[4]) } else { (fields[3], fields[5]) };
    let any = |field| field == "*" || field == "?";
    coverage.both_days += u64::from(!any(day) && !any(weekday));
    coverage.special_day += u64::from(day.contains(['L', 'W']) || weekday.contains(['L', '#']));
    coverage.wrapped +=
        u64::from(["22-2", "28-3", "FRI-MON", "NOV-FEB", "50-10"].iter().any(|wrap| text.contains(wrap)));
    coverage.occurrences += expected.len() as u64;
    coverage.never_fired += u64::from(expected.is_empty());
    let zone = TimeZoneDatabase::bundled().get(scan.zone).unwrap();
    let dates = || {
        expected
            .iter()
            .step_by(expected.len() / 2000 + 1)
            .map(|second| civil(second + offset(&zone, *second)).date())
    };
    coverage.leap_day += u64::from(dates().any(|date| (date.month(), date.day()) == (2, 29)));
    coverage.year_end += u64::from(dates().any(|date| (date.month(), date.day()) == (12, 31)));
}

fn seed() -> u64 {
    std::env::var("RAFTSMAN_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(20_311)
}

#[test]
#[ignore = "slow"]
fn random_expressions_match_a_four_year_scan() {
    let seed = seed();
    println!("RAFTSMAN_SEED={seed}");
    let (mut rng, mut coverage) = (Rng(seed), Coverage::default());
    for (zone, from) in SCANS {
        let scan = scan(zone, from);
        for _ in 0..EXPRESSIONS_PER_SCAN {
            let text = expression(&mut rng);
            let rule = RULES[rng.below(RULES.len() as u64) as usize];
            compare(&scan, &text, rule, &mut rng, &mut coverage);
        }
    }
    coverage.check();
}

/// Tests common expressions under every DST rule in the zones with the most difficult transitions.
#[test]
#[ignore = "slow"]
fn common_expressions_match_the_scan_under_every_dst_rule() {
    let (mut rng, mut coverage) = (Rng(1), Coverage::default());
    for (zone, from) in [SCANS[2], SCANS[4], SCANS[6]] {
        let scan = scan(zone, from);
        for text in
            ["0 30 2 * * ?", "0 0 * * * ?", "0 0 0 * * ?", "45 1 * * *", "0 15/30 1-3 * * ?", "0 0 9 30 12 ?"]
        {
            for rule in RULES {
                compare(&scan, text, rule, &mut rng, &mut coverage);
            }
        }
    }
    assert!(
        coverage.gap > 100 && coverage.overlap > 100 && coverage.shifted_onto_regular > 10,
        "{coverage:?}"
    );
}

/// Generates random fragments of expressions, or a valid expression with one character changed.
fn text(rng: &mut Rng) -> String {
    let pieces = [
        "0", "5", "31", "60", "2026", "9999", "*", "?", "/", "-", ",", "L", "W", "#", " ", " ", " ", " ",
        "MON", "JUL", "@", "@every ", "h", "m", "s", "@daily", "é", "\t", "+", "H", "* * ", "0 0 ", " ? ",
    ];
    if rng.below(2) == 0 {
        return (0..rng.below(14)).map(|_| rng.pick(&pieces)).collect();
    }
    let mut changed: Vec<char> = expression(rng).chars().collect();
    let index = rng.below(changed.len() as u64) as usize;
    changed[index] = rng.pick(&pieces).chars().next().unwrap();
    changed.into_iter().collect()
}

/// Random input must not cause a panic or an endless search.
#[test]
fn random_text_is_parsed_or_rejected() {
    let seed = seed();
    println!("RAFTSMAN_SEED={seed}");
    let mut rng = Rng(seed);
    let now = Timestamp::from_millis(1_800_000_000_000);
    let (mut understood, mut never) = (0, 0);
    for _ in 0..10_000 {
        let schedule = CronSchedule {
            expression: text(&mut rng),
            time_zone: "Asia/Kathmandu".into(),
            dst: DstRule::Auto,
        };
        match PreparedCron::new(&schedule) {
            Ok(cron) => {
                understood += 1;
                never += u64::from(cron.check_fires(now).is_err());
                assert!(!cron.description().is_empty());
                assert!(cron.next_after(now, 3).is_sorted_by(|a, b| a < b));
            }
            Err(errors) => assert!(errors.iter().all(|error| error.field == "cron.expression"), "{errors:?}"),
        }
    }
    assert!(understood > 500 && never > 0, "understood {understood}, of which {never} never fire");
}
