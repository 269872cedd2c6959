-- What revision 12b0a83 ran to write the directory beside this file: orrery sql library-12b0a83 -f library-12b0a83.sql
CREATE SCHEMA lib;
CREATE ROLE porter;
CREATE TYPE lib.stage AS ENUM ('out', 'late', 'back');
CREATE DOMAIN lib.fee AS numeric(6,2) CHECK (VALUE >= 0);
CREATE SEQUENCE lib.cards START 500;
CREATE TABLE lib.readers (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name varchar(20) NOT NULL, branch char(3), badge uuid, joined date,
    likes text[], notes jsonb, mark bytea, has_left boolean NOT NULL DEFAULT false, height real);
CREATE UNIQUE INDEX readers_name ON lib.readers (lower(name)) WHERE NOT has_left;
CREATE INDEX readers_branch ON lib.readers USING hash (branch);
CREATE INDEX readers_notes ON lib.readers USING gin (notes);
CREATE TABLE lib.loans (
    id bigserial PRIMARY KEY, reader int REFERENCES lib.readers ON DELETE CASCADE DEFERRABLE, since timestamptz NOT NULL,
    term interval, fee lib.fee, doubled numeric GENERATED ALWAYS AS (fee * 2) STORED, stage lib.stage DEFAULT 'out', remark text);
CREATE INDEX loans_since ON lib.loans (since DESC, stage);
CREATE TABLE lib.journal (entry text);
CREATE FUNCTION lib.record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO lib.journal VALUES (NEW.id || ' is ' || NEW.stage); RETURN NEW; END $$;
CREATE TRIGGER record AFTER UPDATE OF stage ON lib.loans FOR EACH ROW EXECUTE FUNCTION lib.record();
CREATE FUNCTION lib.owed(who int) RETURNS numeric LANGUAGE sql STABLE AS 'SELECT sum(fee) FROM lib.loans WHERE reader = who';
INSERT INTO lib.readers (name, branch, badge, joined, likes, notes, mark, height)
    SELECT 'Zoë ' || i, 'b' || i, md5(i::text)::uuid, date '2020-02-28' + i, ARRAY['sea tales', NULL], jsonb_build_object('n', i), '\x00ff', i / 2.0
    FROM generate_series(1, 3) i;
INSERT INTO lib.loans (reader, since, term, fee, remark)
    SELECT 1 + i % 3, timestamptz '2026-03-01 23:30+00' + i * interval '1 day', i * interval '7 days', i / 4.0, repeat('ab', i)
    FROM generate_series(1, 6) i;
CREATE VIEW lib.totals AS SELECT reader, count(*) AS loans, sum(fee) AS fees FROM lib.loans GROUP BY 1;
CREATE MATERIALIZED VIEW lib.dearest AS SELECT id, fee FROM lib.loans ORDER BY fee DESC LIMIT 1;
CREATE TABLE lib.cubes (n int PRIMARY KEY, tower float8 GENERATED ALWAYS AS (n ^ 3 ^ 2) STORED);
CREATE INDEX cubes_tower ON lib.cubes (tower);
INSERT INTO lib.cubes VALUES (2);
GRANT USAGE ON SCHEMA lib TO porter;
GRANT SELECT ON lib.loans TO porter;
COMMENT ON TABLE lib.loans IS 'who has which book';
UPDATE lib.loans SET stage = 'late' WHERE id = 1;
DELETE FROM lib.readers WHERE id = 3;
ALTER TABLE lib.readers ADD COLUMN rank smallint NOT NULL DEFAULT 7;

-- Later revisions refuse the foreign key, the column `hour`, and both indexes.
CREATE TABLE lib.racks (id int PRIMARY KEY);
CREATE TABLE lib.books (
    code int, rack int GENERATED ALWAYS AS (code / 100) STORED CONSTRAINT in_rack REFERENCES lib.racks ON UPDATE CASCADE ON DELETE SET NULL,
    bought timestamptz, hour numeric GENERATED ALWAYS AS (extract(hour FROM bought)) STORED);
CREATE UNIQUE INDEX one_a_day ON lib.books (date_trunc('day', bought));
CREATE INDEX mornings ON lib.books (code) WHERE extract(hour FROM bought) < 12;
INSERT INTO lib.racks VALUES (3), (5);
INSERT INTO lib.books (code, bought) VALUES (301, '2026-01-05 09:00+00');
ANALYZE;
