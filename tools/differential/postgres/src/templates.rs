//! The templates of single statements, in the format of [`sql_programs::grammar`].

pub const TEMPLATES: &str = concat!(
    include_str!("values.txt"),
    include_str!("expressions.txt"),
    include_str!("statements.txt"),
    include_str!("functions.txt"),
    include_str!("definitions.txt"),
    include_str!("routines.txt"),
    include_str!("evaluations.txt"),
    include_str!("spellings.txt"),
    include_str!("cliffs.txt"),
);

#[cfg(test)]
mod tests {
    use sql_programs::grammar::{Generator, Grammar};

    use super::*;

    #[test]
    fn all_holes_are_filled() {
        let grammar = Grammar::load(TEMPLATES);
        let mut generator = Generator::new(&grammar, 0, 0);
        for rule in grammar.rules() {
            for _ in 0..20 * grammar.templates_of(rule).len() {
                let sql = generator.statement(rule).whole.sql;
                assert!(grammar.sets().all(|set| !sql.contains(set)), "{sql}");
            }
        }
    }
}
