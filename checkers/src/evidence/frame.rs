//! The frame of a self-contained page: one HTML document with its style, its data as JSON, and its scripts.
//!
//! The data may contain any text: it cannot end the element that holds it. The scripts decide what the page shows.

const FRAME: &str = include_str!("frame.html");

/// What [`page`] puts into the frame.
pub struct Parts<'a> {
    /// Plain text, which is escaped here.
    pub title: &'a str,
    /// CSS.
    pub style: &'a str,
    /// HTML.
    pub body: &'a str,
    /// A JSON document, which becomes the text of the element `data`.
    pub data: &'a str,
    /// The scripts, each after those it depends on. They share one scope.
    pub scripts: &'a [&'a str],
}

/// Builds the document. Its content security policy forbids network access and all other scripts.
///
/// # Panics
/// If a script or the style could end its element. Both are parts of a program and never input.
pub fn page(parts: &Parts<'_>) -> String {
    let Parts { title, style, body, data, scripts } = parts;
    assert!(!style.contains("</style"), "a style sheet does not end its element");
    for script in *scripts {
        assert!(!script.contains("</script") && !script.contains("<!--"), "a script does not end its element");
    }
    let script = format!("(() => {{\n'use strict';\n{}}})();\n", scripts.join("\n"));
    let (title, data) = (html_escape::encode_text(title), embedded(data));
    put(
        FRAME,
        &[
            ("{{title}}", &title),
            ("{{style}}", style),
            ("{{body}}", body),
            ("{{data}}", &data),
            ("{{script}}", &script),
        ],
    )
}

/// Replaces each placeholder by its value, in order. Placeholders inside a value are left alone.
fn put(template: &str, values: &[(&str, &str)]) -> String {
    let mut page = String::with_capacity(template.len() + values.iter().map(|(_, value)| value.len()).sum::<usize>());
    let mut rest = template;
    for (place, value) in values {
        let (before, after) = rest.split_once(place).expect("the page has its places, in order");
        page.push_str(before);
        page.push_str(value);
        rest = after;
    }
    page + rest
}

/// Escapes JSON so that it can end neither its element nor a line of a script. Outside strings, JSON has none of these
/// characters.
fn embedded(json: &str) -> String {
    json.replace('<', "\\u003c").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_not_a_place() {
        assert_eq!(put("a{{x}}b{{y}}c", &[("{{x}}", "{{y}}"), ("{{y}}", "2")]), "a{{y}}b2c");
    }

    #[test]
    fn embedded_json_says_the_same() {
        let text = "</script><!-- \u{2028}\u{2029} \" \\ \\u003c";
        let json = embedded(&serde_json::to_string(text).unwrap());
        assert!(!json.contains(['<', '\u{2028}', '\u{2029}']), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
    }
}
