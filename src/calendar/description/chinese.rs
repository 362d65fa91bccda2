//! Describes a cron schedule in Chinese, in the customary order from the year down to the second.

use super::{
    TIMES_SPELLED_MAX, YEARS_SPELLED_MAX, bits, collapse_runs, even_step, from_monday, interval_parts,
    plain_values, spelled_times, sunday_zero, zone,
};
use crate::cron_crates::CronFields;
use crate::expression::Form;
use crate::field::{Dialect, SpecialDay};
use crate::local_pattern::{LocalPattern, Years};
use crate::prepared::PreparedCron;

const WEEKDAYS: [&str; 7] = ["星期日", "星期一", "星期二", "星期三", "星期四", "星期五", "星期六"];
const ORDINALS: [&str; 5] = ["一", "二", "三", "四", "五"];
const UNITS: [&str; 4] = ["天", "小时", "分钟", "秒"];
/// The range separators for numbers and for names.
const TO: [&str; 2] = [" 至 ", "至"];

pub(super) fn description(cron: &PreparedCron) -> String {
    match &cron.expression().form {
        Form::Every(every) => {
            let parts = interval_parts(*every).into_iter().zip(UNITS).filter(|(count, _)| *count > 0);
            let shown: Vec<String> = parts.map(|(count, unit)| format!("{count} {unit}")).collect();
            format!("每 {}，不随时钟调整", shown.join(" "))
        }
        Form::Wall(fields_and_wall) => {
            let (fields, wall) = fields_and_wall.as_ref();
            let days = days(fields);
            let times = times(wall, days.is_none());
            let parts: Vec<String> =
                [years(wall), months(wall), days, Some(times)].into_iter().flatten().collect();
            format!("{}（{}）", parts.join("，"), zone(cron.zone().iana_name().unwrap_or("UTC")))
        }
    }
}

fn times(wall: &LocalPattern, daily: bool) -> String {
    let each_day = if daily { "每天 " } else { "" };
    let few = wall.seconds.count_ones() * wall.minutes.count_ones() * wall.hours.count_ones();
    if few <= TIMES_SPELLED_MAX && !wall.matches_every_hour() {
        return format!("{each_day}{}", spelled_times(wall).join("、"));
    }
    let mut parts = Vec::new();
    let on_the_minute = wall.seconds == 1;
    if !wall.matches_every_hour() {
        parts.push(format!("{each_day}{} 时", numbers(&bits(u64::from(wall.hours)))));
    }
    if on_the_minute || wall.minutes.count_ones() < 60 {
        let each_hour =
            if wall.matches_every_hour() && wall.minutes.count_ones() == 1 { "每小时" } else { "" };
        parts.push(format!("{each_hour}{}", unit(wall.minutes, "分钟", "分")));
    }
    if !on_the_minute {
        parts.push(unit(wall.seconds, "秒", "秒"));
    }
    parts.join("，")
}

/// Describes the minutes or seconds: `每 5 分钟` or `第 3、10 至 20 分`.
fn unit(values: u64, unit_name: &str, at: &str) -> String {
    match even_step(values) {
        Some(1) => format!("每{unit_name}"),
        Some(step) => format!("每 {step} {unit_name}"),
        None => format!("第 {} {at}", numbers(&bits(values))),
    }
}

fn days(fields: &CronFields) -> Option<String> {
    let days_of_month = (!fields.day_of_month.is_any).then(|| days_of_month(fields));
    let weekdays = (!fields.weekday.is_any).then(|| weekdays(fields));
    match (days_of_month, weekdays) {
        (Some(days), Some(weekdays)) => Some(format!("{days}或{weekdays}")),
        (days, weekdays) => days.or(weekdays),
    }
}

fn days_of_month(fields: &CronFields) -> String {
    let plain = plain_values(&fields.day_of_month.rewritten);
    let plain = (!plain.is_empty()).then(|| format!("每月 {} 日", numbers(&plain)));
    let specials = fields.day_of_month.specials.iter().map(|day| special(*day, fields.dialect));
    plain.into_iter().chain(specials).collect::<Vec<_>>().join("、")
}

fn weekdays(fields: &CronFields) -> String {
    let mut parts =
        collapse_runs(&from_monday(fields), TO[1], |day| WEEKDAYS[(day as usize + 1) % 7].to_owned());
    parts.extend(fields.weekday.specials.iter().map(|day| special(*day, fields.dialect)));
    parts.join("、")
}

fn special(day: SpecialDay, dialect: Dialect) -> String {
    let weekday = |number: u16| WEEKDAYS[sunday_zero(u32::from(number), dialect) as usize];
    let last = |back: u16| match back {
        0 => "每月最后一天".to_owned(),
        back => format!("每月倒数第 {} 天", back + 1),
    };
    match day {
        SpecialDay::FromEnd { back, weekday: false } => last(back),
        SpecialDay::FromEnd { back: 0, weekday: true } => "每月最后一个非周末的日子".into(),
        SpecialDay::FromEnd { back, weekday: true } => format!("离{}最近的非周末的日子", last(back)),
        SpecialDay::NearestWeekday(day) => format!("离每月 {day} 日最近的非周末的日子"),
        SpecialDay::Last(number) => format!("每月最后一个{}", weekday(number)),
        SpecialDay::Nth(number, nth) => {
            format!("每月第{}个{}", ORDINALS[usize::from(nth) - 1], weekday(number))
        }
    }
}

fn months(wall: &LocalPattern) -> Option<String> {
    let months = bits(u64::from(wall.months));
    (months.len() < 12).then(|| format!("{} 月", numbers(&months)))
}

fn years(wall: &LocalPattern) -> Option<String> {
    let Years::Listed(years) = &wall.years else { return None };
    let years: Vec<u32> = years.iter().filter_map(|year| u32::try_from(*year).ok()).collect();
    let mut shown = collapse_runs(&years, TO[0], |year| year.to_string());
    if shown.len() > YEARS_SPELLED_MAX {
        shown.splice(YEARS_SPELLED_MAX / 2..shown.len() - 1, ["…".to_owned()]);
    }
    Some(format!("{} 年", shown.join("、")))
}

/// Formats a list of numbers, such as `3、10 至 20`.
fn numbers(values: &[u32]) -> String {
    collapse_runs(values, TO[0], |value| value.to_string()).join("、")
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{CronSchedule, DstRule};

    use crate::PreparedCron;

    #[test]
    fn an_expression_reads_as_chinese() {
        let cases = [
            ("0 15 10 ? * MON-FRI", "星期一至星期五，10:15（UTC）"),
            ("0 0/5 * * * ?", "每 5 分钟（UTC）"),
            ("0 0/1 * * * ?", "每分钟（UTC）"),
            ("* * * * * ?", "每秒（UTC）"),
            ("*/10 0/15 * * * ?", "每 15 分钟，每 10 秒（UTC）"),
            ("0 0 * * * ?", "每小时第 0 分（UTC）"),
            ("0 */7 9-17 * * ?", "每天 9 至 17 时，第 0、7、14、21、28、35、42、49、56 分（UTC）"),
            ("30 15 10 * * ?", "每天 10:15:30（UTC）"),
            ("0 30 2,14 L * ?", "每月最后一天，02:30、14:30（UTC）"),
            ("0 0 0 LW * ?", "每月最后一个非周末的日子，00:00（UTC）"),
            ("0 0 0 L-2 * ?", "每月倒数第 3 天，00:00（UTC）"),
            ("0 0 0 1,15W * ?", "每月 1 日、离每月 15 日最近的非周末的日子，00:00（UTC）"),
            ("0 0 0 ? * 6L", "每月最后一个星期五，00:00（UTC）"),
            ("0 0 9 * * FRI-MON", "星期一、星期五至星期日，09:00（UTC）"),
            ("0 0 0 ? * MON#2 2027-2030", "2027 至 2030 年，每月第二个星期一，00:00（UTC）"),
            ("0 0 0 1 1 ? */2", "1970、1972、1974、1976、…、5000 年，1 月，每月 1 日，00:00（UTC）"),
            ("0 0 13 * FRI", "每月 13 日或星期五，00:00（UTC）"),
            ("0 12 * NOV-FEB 0", "1、2、11、12 月，星期日，12:00（UTC）"),
            ("@every 90m", "每 1 小时 30 分钟，不随时钟调整"),
        ];
        for (expression, expected) in cases {
            let schedule =
                CronSchedule { expression: expression.into(), time_zone: "UTC".into(), dst: DstRule::Auto };
            let cron = PreparedCron::new(&schedule).expect("the schedule is valid");
            assert_eq!(cron.description_in("zh-CN"), expected, "{expression}");
            assert_eq!(cron.description_in("ZH"), expected, "{expression}");
            assert_eq!(cron.description_in("de"), cron.description(), "{expression}");
        }
    }
}
