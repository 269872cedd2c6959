//! Advice for a misspelt name, such as that of a fault.

/// What to write instead of a name that does not exist.
pub fn suggest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    let lower = name.to_lowercase();
    let distances = known.iter().map(|other| (strsim::osa_distance(&lower, &other.to_lowercase()), other));
    match distances.min().filter(|(distance, _)| *distance <= name.chars().count().div_ceil(3)) {
        Some((_, nearest)) => format!("did you mean `{nearest}`?"),
        None => format!("choose one of: {}", known.join(", ")),
    }
}
