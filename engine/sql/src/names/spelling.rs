//! Finds the name that a user has probably meant, for the hint "did you mean …?".

/// The most similar of `names`, if it is similar enough to be a likely typing error.
pub fn nearest<'a>(name: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let length = name.chars().count();
    // A third of the letters may differ, but never all of them.
    let limit = (length / 3 + 1).min(length.saturating_sub(1));
    names
        .filter(|other| !other.is_empty())
        .map(|other| (strsim::levenshtein(name, other), other))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, name)| name)
}
