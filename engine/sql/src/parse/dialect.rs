//! The dialect for `sqlparser`: which clauses and operators there are, and the precedence of operators.

use std::any::TypeId;

use sqlparser::ast;
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// PostgreSQL's syntax and precedence, with three additions from toydb: `^` is right-associative, `!` is a postfix
/// factorial, and equality binds less tightly than `<` and `>`, so that `5 > 3 = TRUE` is valid.
#[derive(Debug)]
pub(super) struct Orrery;

/// Precedences that the parser does not ask for by name. Higher ones bind more tightly.
mod precedence {
    pub const SIGN: u8 = 80;
    pub const FACTORIAL: u8 = 70;
    pub const POWER: u8 = 60;
    pub const OTHER: u8 = 30;
    pub const ORDER: u8 = 19;
}

const FOREIGN_OPERATORS: [Keyword; 7] =
    [Keyword::DIV, Keyword::GLOB, Keyword::MATCH, Keyword::MEMBER, Keyword::REGEXP, Keyword::RLIKE, Keyword::XOR];

/// Keywords that need AS to be a column alias, because they begin the next clause.
const AFTER_ITEM: [Keyword; 16] = [
    Keyword::EXCEPT,
    Keyword::FETCH,
    Keyword::FROM,
    Keyword::GROUP,
    Keyword::HAVING,
    Keyword::INTERSECT,
    Keyword::INTO,
    Keyword::LIMIT,
    Keyword::OFFSET,
    Keyword::ON,
    Keyword::ORDER,
    Keyword::RETURNING,
    Keyword::SELECT,
    Keyword::UNION,
    Keyword::WHERE,
    Keyword::WITH,
];

/// Keywords that need AS to be a table alias, besides [`AFTER_ITEM`].
const AFTER_TABLE: [Keyword; 16] = [
    Keyword::ANALYZE,
    Keyword::ARRAY,
    Keyword::CROSS,
    Keyword::END,
    Keyword::FOR,
    Keyword::FULL,
    Keyword::INNER,
    Keyword::JOIN,
    Keyword::LATERAL,
    Keyword::LEFT,
    Keyword::NATURAL,
    Keyword::OUTER,
    Keyword::RIGHT,
    Keyword::TABLESAMPLE,
    Keyword::USING,
    Keyword::WINDOW,
];

/// Whether a keyword after a table begins the next clause, instead of being an alias.
pub(super) fn follows_table(word: Keyword) -> bool {
    AFTER_ITEM.contains(&word) || AFTER_TABLE.contains(&word)
}

impl Dialect for Orrery {
    /// The parser compares this type for differences between dialects that have no method.
    fn dialect(&self) -> TypeId {
        TypeId::of::<PostgreSqlDialect>()
    }

    fn is_column_alias(&self, word: &Keyword, parser: &mut Parser) -> bool {
        let locks = || parser.peek_keyword(Keyword::UPDATE) || parser.peek_keyword(Keyword::SHARE);
        !AFTER_ITEM.contains(word) && (*word != Keyword::FOR || !locks())
    }

    fn is_table_alias(&self, word: &Keyword, parser: &mut Parser) -> bool {
        // SET is an alias unless assignments follow, as in UPDATE.
        let assigns = |parser: &Parser| {
            let [first, second] = parser.peek_tokens_ref().map(|token| &token.token);
            matches!((first, second), (Token::LParen, _) | (Token::Word(_), Token::Eq | Token::Period))
        };
        !follows_table(*word) && (*word != Keyword::SET || !assigns(parser))
    }

    /// In `a JOIN b JOIN c ON ... ON ...`, the first ON belongs to the last JOIN.
    fn supports_left_associative_joins_without_parens(&self) -> bool {
        false
    }

    fn is_identifier_start(&self, c: char) -> bool {
        c.is_alphabetic() || c == '_' || !c.is_ascii()
    }

    fn is_identifier_part(&self, c: char) -> bool {
        c.is_alphanumeric() || c == '_' || c == '$' || !c.is_ascii()
    }

    fn is_delimited_identifier_start(&self, c: char) -> bool {
        c == '"'
    }

    fn supports_create_index_with_clause(&self) -> bool {
        true
    }

    fn supports_named_fn_args_with_assignment_operator(&self) -> bool {
        true
    }

    fn supports_group_by_expr(&self) -> bool {
        true
    }

    fn allow_extract_custom(&self) -> bool {
        true
    }

    fn allow_extract_single_quotes(&self) -> bool {
        true
    }

    fn supports_bitwise_shift_operators(&self) -> bool {
        true
    }

    fn supports_interval_options(&self) -> bool {
        true
    }

    fn supports_comma_separated_trim(&self) -> bool {
        true
    }

    fn supports_factorial_operator(&self) -> bool {
        true
    }

    fn supports_nested_comments(&self) -> bool {
        true
    }

    fn supports_in_empty_list(&self) -> bool {
        true
    }

    fn supports_parens_around_table_factor(&self) -> bool {
        true
    }

    fn supports_empty_projections(&self) -> bool {
        true
    }

    fn supports_insert_table_alias(&self) -> bool {
        true
    }

    fn supports_order_by_all(&self) -> bool {
        true
    }

    // The following clauses are accepted so that they can be refused by name. Otherwise the parser would take them
    // for something else, or skip some of their keywords silently.

    fn supports_notnull_operator(&self) -> bool {
        true
    }

    fn supports_limit_comma(&self) -> bool {
        true
    }

    fn supports_explain_with_utility_options(&self) -> bool {
        true
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_alter_column_type_using(&self) -> bool {
        true
    }

    fn supports_array_typedef_with_brackets(&self) -> bool {
        true
    }

    fn supports_string_escape_constant(&self) -> bool {
        true
    }

    fn supports_unicode_string_literal(&self) -> bool {
        true
    }

    fn supports_string_literal_concatenation_with_newline(&self) -> bool {
        true
    }

    fn supports_asc_desc_in_column_definition(&self) -> bool {
        true
    }

    fn parse_column_option(
        &self,
        parser: &mut Parser,
    ) -> Result<Option<Result<Option<ast::ColumnOption>, ParserError>>, ParserError> {
        let Token::Word(word) = &parser.peek_token_ref().token else { return Ok(None) };
        // The parser takes the options of a sequence in one order only, so the conversion gets the tokens.
        if word.keyword == Keyword::GENERATED {
            let start = parser.index();
            if let Ok(Some(_)) = parser.maybe_parse(|parser| {
                super::define::identity(parser).map_err(|error| ParserError::ParserError(error.message))
            }) {
                let tokens = (start..parser.index()).map(|index| parser.token_at(index).token.clone());
                return Ok(Some(Ok(Some(ast::ColumnOption::DialectSpecific(tokens.collect())))));
            }
            return Ok(None);
        }
        // Options of other databases: parsed here, so that the conversion refuses them by name. INDEX is supported.
        let of_others = [
            Keyword::AS,
            Keyword::AUTO_INCREMENT,
            Keyword::AUTOINCREMENT,
            Keyword::IDENTITY,
            Keyword::INDEX,
            Keyword::ON,
            Keyword::SRID,
        ];
        if !of_others.contains(&word.keyword) {
            return Ok(None);
        }
        let token = parser.next_token().token;
        Ok(Some(Ok(Some(ast::ColumnOption::DialectSpecific(vec![token])))))
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::Period => 100,
            Precedence::DoubleColon => 90,
            Precedence::AtTz => 65,
            Precedence::MulDivModOp => 50,
            Precedence::PlusMinus => 40,
            Precedence::Xor
            | Precedence::Ampersand
            | Precedence::Caret
            | Precedence::Pipe
            | Precedence::Colon
            | Precedence::PgOther => precedence::OTHER,
            Precedence::Between | Precedence::Like => 20,
            Precedence::Eq => 18,
            Precedence::Is => 17,
            Precedence::UnaryNot => 15,
            Precedence::And => 10,
            Precedence::Or => 5,
        }
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        match parser.peek_token_ref().token {
            Token::Caret => Some(Ok(precedence::POWER)),
            Token::ExclamationMark => Some(Ok(precedence::FACTORIAL)),
            Token::StringConcat => Some(Ok(precedence::OTHER)),
            Token::Lt | Token::LtEq | Token::Gt | Token::GtEq => Some(Ok(precedence::ORDER)),
            Token::Word(ref word) if word.keyword == Keyword::OPERATOR => {
                let named = parser.peek_nth_token_ref(1).token == Token::LParen;
                Some(Ok(if named { precedence::OTHER } else { self.prec_unknown() }))
            }
            // Operators of other databases are ordinary names in PostgreSQL.
            Token::Word(ref word) if FOREIGN_OPERATORS.contains(&word.keyword) => Some(Ok(self.prec_unknown())),
            ref token if is_isnull(token) => Some(Ok(self.prec_value(Precedence::Is))),
            _ => None,
        }
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Option<Result<ast::Expr, ParserError>> {
        let op = match parser.peek_token_ref().token {
            Token::Plus => ast::UnaryOperator::Plus,
            Token::Minus => ast::UnaryOperator::Minus,
            // After a syntax error in a CASE expression, the parser would retry CASE as a column, and report a
            // misleading error.
            Token::Word(ref word) if word.keyword == Keyword::CASE && is_case(parser) => {
                parser.next_token();
                return Some(parser.parse_case_expr());
            }
            // The parser would take the precision for the value, and the text for an alias.
            Token::Word(ref word) if word.keyword == Keyword::INTERVAL && has_precision_and_text(parser) => {
                return Some(parse_typed_literal(parser));
            }
            _ => return None,
        };
        parser.next_token();
        let operand = parser.parse_subexpr(precedence::SIGN);
        // Expressions in the schema are written back as text, where two minus signs would begin a comment.
        let operand = operand.map(|expr| match expr {
            ast::Expr::UnaryOp { .. } => ast::Expr::Nested(Box::new(expr)),
            expr => expr,
        });
        Some(operand.map(|expr| ast::Expr::UnaryOp { op, expr: Box::new(expr) }))
    }

    fn parse_infix(&self, parser: &mut Parser, left: &ast::Expr, _: u8) -> Option<Result<ast::Expr, ParserError>> {
        match parser.peek_token_ref().token.clone() {
            Token::Caret => {}
            Token::Word(word) if word.keyword == Keyword::IS => return parse_is_nan(parser, left).map(Ok),
            Token::Word(word) if word.keyword == Keyword::OPERATOR => return Some(parse_operator(parser, left)),
            ref token if is_isnull(token) => {
                parser.next_token();
                return Some(Ok(ast::Expr::IsNull(Box::new(left.clone()))));
            }
            _ => return None,
        }
        parser.next_token();
        // One less than its own precedence makes the operator right-associative.
        Some(parser.parse_subexpr(precedence::POWER - 1).map(|right| ast::Expr::BinaryOp {
            left: Box::new(left.clone()),
            op: ast::BinaryOperator::PGExp,
            right: Box::new(right),
        }))
    }
}

/// Whether CASE begins a CASE expression; otherwise it is a column.
fn is_case(parser: &Parser) -> bool {
    let is_when =
        |nth| matches!(&parser.peek_nth_token_ref(nth).token, Token::Word(word) if word.keyword == Keyword::WHEN);
    is_when(1) || is_when(2)
}

/// Whether the next word is followed by a precision and a text, as in `INTERVAL(1) '2.38 seconds'`.
fn has_precision_and_text(parser: &Parser) -> bool {
    matches!(
        parser.peek_tokens_ref().map(|token| &token.token),
        [
            _,
            Token::LParen,
            Token::Number(..),
            Token::RParen,
            Token::SingleQuotedString(_) | Token::EscapedStringLiteral(_) | Token::DollarQuotedString(_)
        ]
    )
}

fn parse_typed_literal(parser: &mut Parser) -> Result<ast::Expr, ParserError> {
    let (data_type, value) = (parser.parse_data_type()?, parser.parse_value()?);
    Ok(ast::Expr::TypedString(ast::TypedString { data_type, value, uses_odbc_syntax: false }))
}

/// Parses `OPERATOR(pg_catalog.~)`, the long form of an operator. `psql` writes regular expressions this way.
fn parse_operator(parser: &mut Parser, left: &ast::Expr) -> Result<ast::Expr, ParserError> {
    parser.next_token();
    parser.expect_token(&Token::LParen)?;
    let op = super::operator::qualified(parser)?;
    parser.expect_token(&Token::RParen)?;
    if let Some(quantifier) = parser.parse_one_of_keywords(&[Keyword::ANY, Keyword::SOME, Keyword::ALL]) {
        let (left, right) = (Box::new(left.clone()), Box::new(parser.parse_prefix()?));
        return Ok(match quantifier {
            Keyword::ALL => ast::Expr::AllOp { left, compare_op: op, right },
            _ => ast::Expr::AnyOp { left, compare_op: op, right, is_some: false },
        });
    }
    let right = Box::new(parser.parse_subexpr(precedence::OTHER)?);
    Ok(ast::Expr::BinaryOp { left: Box::new(left.clone()), op, right })
}

/// Whether a token is the operator ISNULL, which is not a keyword of the parser.
pub(super) fn is_isnull(token: &Token) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull"))
}

/// Parses IS \[NOT\] NAN into a call of `isnan`, since the parser's tree has no node for it.
fn parse_is_nan(parser: &mut Parser, left: &ast::Expr) -> Option<ast::Expr> {
    let [_, second, third] = parser.peek_tokens_ref::<3>().map(|token| match &token.token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_ascii_lowercase(),
        _ => String::new(),
    });
    let negated = second == "not" && third == "nan";
    if !negated && second != "nan" {
        return None;
    }
    for _ in 0..if negated { 3 } else { 2 } {
        parser.next_token();
    }
    let args = ast::FunctionArgumentList {
        duplicate_treatment: None,
        args: vec![ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(left.clone()))],
        clauses: Vec::new(),
    };
    let call = ast::Expr::Function(ast::Function {
        name: ast::Ident::new("isnan").into(),
        uses_odbc_syntax: false,
        parameters: ast::FunctionArguments::None,
        args: ast::FunctionArguments::List(args),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    });
    Some(if negated {
        let not = ast::Expr::UnaryOp { op: ast::UnaryOperator::Not, expr: Box::new(call) };
        ast::Expr::Nested(Box::new(not))
    } else {
        call
    })
}
