use super::*;

/// Numbers of both signs around the limits of the inline form, at several scales.
fn samples() -> Vec<Numeric> {
    let edge = i128::from(i64::MAX);
    let mantissas = [0, 1, 9, 10, 11, 100, 101, 9999, edge, edge + 1, edge + 2, edge * 10, i128::MAX];
    let signed = mantissas.into_iter().flat_map(|mantissa| [mantissa, -mantissa]);
    signed.flat_map(|mantissa| [0, 1, 19, 40].map(|scale| Numeric::new(mantissa, scale))).collect()
}

#[test]
fn keys_sort_as_numbers_do() {
    let keyed = samples().into_iter().chain([Numeric::NAN]).map(|x| {
        let mut key = Vec::new();
        x.key_into(&mut key);
        (x, key)
    });
    let keyed: Vec<_> = keyed.collect();
    for (a, of_a) in &keyed {
        for (b, of_b) in &keyed {
            assert_eq!(of_a.cmp(of_b), a.cmp(b), "{a} and {b}");
            assert_eq!(of_a.starts_with(of_b), a == b, "{a} and {b}");
        }
    }
}

#[test]
fn texts_and_rows_keep_value_and_scale() {
    for x in samples() {
        let stored: Numeric = postcard::from_bytes(&postcard::to_stdvec(&x).unwrap()).unwrap();
        for copy in [stored, Numeric::parse(&x.to_string()).unwrap()] {
            assert_eq!((&copy, copy.scale()), (&x, x.scale()));
        }
    }
    assert_eq!(postcard::to_stdvec(&Numeric::new(15, 1)).unwrap(), [0, 30, 1]);
    assert_eq!(size_of::<Numeric>(), 16);
}

#[test]
fn quotient_and_remainder_give_the_dividend() {
    let samples = samples();
    for a in &samples {
        for b in samples.iter().filter(|b| b.signum() != 0) {
            let multiple = a.whole_quotient(b).unwrap().times(b).unwrap();
            assert_eq!(multiple.plus(&a.remainder(b).unwrap()).unwrap(), *a, "{a} and {b}");
        }
    }
}
