-- `orrery sql` of revision dc04cf0 ran this on a copy of ../format-1 to make the file `data`. Never make that file again.
SET dialect = postgresql;
CREATE TABLE pumps (id int PRIMARY KEY, flow float8 CHECK (1 / flow > 0), tower float8 DEFAULT 2 ^ 3 ^ 2,
    root float8 GENERATED ALWAYS AS (sqrt(flow - 1)) STORED, label varchar, code char(3));
CREATE UNIQUE INDEX pumps_inverse ON pumps ((1 / flow));
CREATE INDEX pumps_narrow ON pumps ((flow::real));
INSERT INTO pumps (id, flow, label, code) VALUES (1, 0, 'a ', 'a'), (2, 1e300, 'b', 'b'), (3, 2, 'c', 'c');
CREATE VIEW answers AS SELECT 2 ^ 3 ^ 2 AS tower, 1::float8 / 0 AS inverse, word || ARRAY['kiwi'] AS list,
    NOT EXISTS (SELECT 1) IS NULL AS negated, code = 'a '::varchar AS same FROM (SELECT '{plum}' AS word) q, pumps WHERE id = 1;
CREATE FUNCTION answer(x float8 DEFAULT 2 ^ 3 ^ 2) RETURNS text LANGUAGE plpgsql AS $$
BEGIN RETURN concat_ws('|', x, 2 ^ 3 ^ 2, x / 0, (x * 1e300)::real, NOT EXISTS (SELECT 1) IS NULL); END $$;
