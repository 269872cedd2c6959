-- `orrery sql` of revision 12b0a83 ran this to make the directory of the same name. Never make that directory again.
CREATE TABLE t (
    a text CONSTRAINT filled CHECK (a <> ''),
    code char(4) CONSTRAINT letters CHECK (code ~ '^[A-Z]+$'),
    prefix text GENERATED ALWAYS AS (substring(a FROM 'a|ab')) STORED,
    third numeric(4, 2) GENERATED ALWAYS AS (length(a) / 9.0) STORED
);
CREATE UNIQUE INDEX by_prefix ON t (substring(a FROM 'a|ab'));
CREATE INDEX by_length ON t (length(a)) WHERE code <> '';
INSERT INTO t VALUES ('abc', 'AB');
CREATE FUNCTION one() RETURNS int LANGUAGE sql SET xmloption = document AS 'SELECT 1';
