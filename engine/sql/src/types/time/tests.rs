use super::*;

#[test]
fn the_calendar_agrees_with_jiff() {
    for days in (FIRST_DAY..END_DAY).step_by(97) {
        let civil = Civil::of(days);
        let date = jiff::civil::date(civil.year as i16, civil.month as i8, civil.day as i8);
        assert_eq!(date.duration_since(jiff::civil::date(2000, 1, 1)).as_secs(), days * 86_400);
        assert_eq!(civil.days(), Some(days));
    }
}

#[test]
fn instants_survive_their_text_in_any_zone() {
    for name in ["utc", "america/new_york", "Australia/Lord_Howe", "-3.5", "+02:00", "AAA5BBB"] {
        let zone = Zone::parse(name).unwrap();
        assert_eq!(Zone::parse(zone.name()).unwrap(), zone);
        let ends = [END_DAY * DAY - 1, i64::MIN, i64::MAX];
        for micros in (FIRST_DAY * DAY..END_DAY * DAY).step_by(987_654_321_012_345).chain(ends) {
            let shown = TimestampTz::new(micros).shown_in(&zone);
            assert_eq!(TimestampTz::parse(&shown.to_string(), &zone), Ok(shown));
        }
    }
}

#[test]
fn intervals_survive_their_text() {
    let counts = [i32::MIN, -13, -1, 0, 1, 12, i32::MAX];
    for (months, days) in counts.into_iter().flat_map(|months| counts.map(|days| (months, days))) {
        for micros in [i64::MIN, -1, 0, DAY, i64::MAX] {
            let read = Interval::parse(&Interval { months, days, micros }.to_string()).unwrap();
            assert_eq!((read.months, read.days, read.micros), (months, days, micros));
        }
    }
}

#[test]
fn values_out_of_range_are_shown_and_refused() {
    let zone = Zone::parse("Asia/Tokyo").unwrap();
    for micros in [i64::MIN + 1, i64::MAX - 1] {
        let instant = TimestampTz { micros, offset: i32::MIN };
        assert!(!format!("{instant} {} {}", Timestamp(round_micros(micros, 0)), Time(micros)).is_empty());
        assert!(instant.local(&zone).is_err() && Timestamp(micros).in_zone(&zone).is_err());
    }
}
