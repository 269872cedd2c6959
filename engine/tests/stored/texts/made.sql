-- `orrery sql` of revision 12b0a83 ran this on a copy of ../format-1 to make the file `data`. Never make that file again.
CREATE TABLE t (id int PRIMARY KEY, ok boolean CHECK (+ok IS NOT NULL), flipped int GENERATED ALWAYS AS (~ id + 2) STORED);
INSERT INTO t VALUES (1, true), (2, false);
CREATE VIEW signs AS SELECT +ok AS ok, @ id - 10 AS distance, true IN ((SELECT ok), false) AS listed FROM t;
CREATE VIEW twice AS SELECT count(*) AS n FROM t AS a JOIN t AS b USING (id, id);
CREATE VIEW others AS SELECT sum(id) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE CURRENT ROW) AS n FROM t;
CREATE FUNCTION kept() RETURNS boolean LANGUAGE sql AS $$ SELECT +true FROM t AS a JOIN t AS b USING (id, id) $$;
