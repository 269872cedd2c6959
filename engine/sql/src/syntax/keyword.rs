//! The words between which the grammar chooses at almost every token: operators, types, and the starts of clauses.
//!
//! The lexer looks each word up once, and the grammar then chooses with a `match`. A word that matters in one place only,
//! such as CASCADE, needs no entry: the grammar asks for it by its text. No keyword is reserved, so a column can be
//! called `order`.

macro_rules! keywords {
    ($($name:ident=$text:literal)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum Keyword {
            $($name,)*
        }

        impl Keyword {
            /// The keyword that a word is, in any case.
            pub fn find(word: &str) -> Option<Self> {
                let mut buffer = [0; "CURRENT_TIMESTAMP".len()];
                let upper = buffer.get_mut(..word.len())?;
                upper.copy_from_slice(word.as_bytes());
                upper.make_ascii_uppercase();
                match &*upper {
                    $($text => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

keywords! {
    All=b"ALL" Analyze=b"ANALYZE" And=b"AND" Any=b"ANY" Array=b"ARRAY" As=b"AS" At=b"AT" Between=b"BETWEEN"
    Case=b"CASE" Cast=b"CAST" Collate=b"COLLATE" Cross=b"CROSS" CurrentCatalog=b"CURRENT_CATALOG"
    CurrentDate=b"CURRENT_DATE" CurrentTime=b"CURRENT_TIME" CurrentTimestamp=b"CURRENT_TIMESTAMP"
    CurrentUser=b"CURRENT_USER" Default=b"DEFAULT" Else=b"ELSE" End=b"END" Except=b"EXCEPT" Exists=b"EXISTS"
    Extract=b"EXTRACT" False=b"FALSE" Fetch=b"FETCH" For=b"FOR" From=b"FROM" Full=b"FULL" Group=b"GROUP"
    Having=b"HAVING" Ilike=b"ILIKE" In=b"IN" Inner=b"INNER" Intersect=b"INTERSECT" Into=b"INTO" Is=b"IS"
    Isnull=b"ISNULL" Join=b"JOIN" Lateral=b"LATERAL" Left=b"LEFT" Like=b"LIKE" Limit=b"LIMIT" Localtime=b"LOCALTIME"
    Localtimestamp=b"LOCALTIMESTAMP" Natural=b"NATURAL" Not=b"NOT" Notnull=b"NOTNULL" Null=b"NULL" Offset=b"OFFSET"
    On=b"ON" Operator=b"OPERATOR" Or=b"OR" Order=b"ORDER" Outer=b"OUTER" Overlaps=b"OVERLAPS" Overlay=b"OVERLAY"
    Position=b"POSITION" Returning=b"RETURNING" Right=b"RIGHT" Select=b"SELECT" SessionUser=b"SESSION_USER" Set=b"SET"
    Similar=b"SIMILAR" Some=b"SOME" Substr=b"SUBSTR" Substring=b"SUBSTRING" Table=b"TABLE" Tablesample=b"TABLESAMPLE"
    Then=b"THEN" Trim=b"TRIM" True=b"TRUE" Union=b"UNION" Using=b"USING" Values=b"VALUES" When=b"WHEN" Where=b"WHERE"
    Window=b"WINDOW" With=b"WITH"

    // The types come last, and begin with this one.
    Bigint=b"BIGINT" Bit=b"BIT" Bool=b"BOOL" Boolean=b"BOOLEAN" Bytea=b"BYTEA" Char=b"CHAR" Character=b"CHARACTER"
    Date=b"DATE" Dec=b"DEC" Decimal=b"DECIMAL" Double=b"DOUBLE" Float=b"FLOAT" Float4=b"FLOAT4" Float64=b"FLOAT64"
    Float8=b"FLOAT8" Int=b"INT" Int2=b"INT2" Int4=b"INT4" Int64=b"INT64" Int8=b"INT8" Integer=b"INTEGER"
    Interval=b"INTERVAL" Json=b"JSON" Jsonb=b"JSONB" Numeric=b"NUMERIC" Real=b"REAL" Regclass=b"REGCLASS"
    Smallint=b"SMALLINT" String=b"STRING" Text=b"TEXT" Time=b"TIME" Timestamp=b"TIMESTAMP" Timestamptz=b"TIMESTAMPTZ"
    Timetz=b"TIMETZ" Tsquery=b"TSQUERY" Tsvector=b"TSVECTOR" Uuid=b"UUID" Varchar=b"VARCHAR"
}

impl Keyword {
    /// Whether it begins a clause that can follow an item of SELECT. As an alias, it needs AS.
    pub fn follows_item(self) -> bool {
        matches!(
            self,
            Self::Except
                | Self::Fetch
                | Self::From
                | Self::Group
                | Self::Having
                | Self::Intersect
                | Self::Into
                | Self::Limit
                | Self::Offset
                | Self::On
                | Self::Order
                | Self::Returning
                | Self::Select
                | Self::Union
                | Self::Where
                | Self::With
        )
    }

    /// Whether it can follow a table in FROM. As an alias, it needs AS.
    pub fn follows_table(self) -> bool {
        self.follows_item()
            || matches!(
                self,
                Self::Analyze
                    | Self::Array
                    | Self::Cross
                    | Self::End
                    | Self::For
                    | Self::Full
                    | Self::Inner
                    | Self::Join
                    | Self::Lateral
                    | Self::Left
                    | Self::Natural
                    | Self::Outer
                    | Self::Right
                    | Self::Tablesample
                    | Self::Using
                    | Self::Window
            )
    }

    /// Whether it begins the name of a built-in type.
    pub fn is_type(self) -> bool {
        self >= Self::Bigint
    }
}
