//! Checks the tags and attributes of XML content. Entities and DTDs are neither checked nor expanded.

use quick_xml::Reader;
use quick_xml::events::Event;

use crate::error::{Error, SqlState};

pub fn validate(text: &str) -> Result<(), Error> {
    let problem = match open_elements(text) {
        Ok(0) => return Ok(()),
        Ok(_) => "an element has no end tag".into(),
        Err(error) => error.to_string(),
    };
    Err(Error::new(SqlState::INVALID_XML_CONTENT, format!("invalid XML content: {problem:.256}")))
}

fn open_elements(text: &str) -> Result<i64, quick_xml::Error> {
    let (mut reader, mut open) = (Reader::from_str(text), 0);
    reader.config_mut().expand_empty_elements = true;
    loop {
        match reader.read_event()? {
            Event::Start(tag) => {
                tag.attributes().try_for_each(|attribute| attribute.map(drop))?;
                open += 1;
            }
            Event::End(_) => open -= 1,
            Event::Eof => return Ok(open),
            _ => {}
        }
    }
}
