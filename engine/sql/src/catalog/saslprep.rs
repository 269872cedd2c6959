//! Normalises a password as libpq does, so that both sides hash the same bytes.
//!
//! That is SASLprep (RFC 4013) with two differences. A password that breaks a rule is taken as it is. And the rules are checked
//! before the normalisation instead of after it: `ᴬ` is unknown to Unicode 3.2 and so stays, although its normal form is `A`.

use stringprep::tables;
use unicode_normalization::UnicodeNormalization;

/// The text that SCRAM hashes for a password.
pub fn prepare_password(password: &str) -> String {
    let spaced = password.chars().map(|c| if tables::non_ascii_space_character(c) { ' ' } else { c });
    let mapped: String = spaced.filter(|&c| !tables::commonly_mapped_to_nothing(c)).collect();
    if mapped.is_empty() || mapped.contains(is_prohibited) || mixes_directions(&mapped) {
        return password.into();
    }
    mapped.nfkc().collect()
}

fn is_prohibited(c: char) -> bool {
    tables::ascii_control_character(c)
        || tables::non_ascii_control_character(c)
        || tables::private_use(c)
        || tables::non_character_code_point(c)
        || tables::inappropriate_for_plain_text(c)
        || tables::inappropriate_for_canonical_representation(c)
        || tables::change_display_properties_or_deprecated(c)
        || tables::tagging_character(c)
        || tables::unassigned_code_point(c)
}

fn mixes_directions(text: &str) -> bool {
    let is_right_to_left = tables::bidi_r_or_al;
    text.contains(is_right_to_left)
        && (text.contains(tables::bidi_l) || !text.starts_with(is_right_to_left) || !text.ends_with(is_right_to_left))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rules_apply_before_the_normalisation() {
        for kept in ["plan\u{1d2c}", "a\u{340}", "\u{ad}", "\u{5d0}\u{2168}"] {
            assert_eq!(prepare_password(kept), kept);
        }
        assert_eq!(prepare_password("I\u{ad}X\u{a0}\u{2168}"), "IX IX");
        assert_eq!(prepare_password("a\u{2135}"), "a\u{5d0}");
    }
}
