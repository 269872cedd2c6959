-- Revision dc04cf0 ran this to make the file `data`. Never make that file again.
SET dialect = postgresql;
CREATE FUNCTION toll(numeric) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1::int * 2';
CREATE TABLE trucks (axles int CHECK (toll(axles) < 50), due int GENERATED ALWAYS AS (toll(axles)) STORED, base int DEFAULT toll(4));
CREATE UNIQUE INDEX ON trucks (toll(axles));
CREATE VIEW bills AS SELECT toll(axles), public.lower('A') AS letter FROM trucks;
INSERT INTO trucks (axles) VALUES (2);
CREATE FUNCTION dearest() RETURNS int RETURN (SELECT max(toll(axles)) FROM trucks);
CREATE FUNCTION quoted() RETURNS int LANGUAGE sql AS 'SELECT max(toll(axles)) FROM trucks';
CREATE SCHEMA depot;
SET search_path = depot;
CREATE TABLE bays AS SELECT 7 AS n;
CREATE FUNCTION bay() RETURNS int RETURN (SELECT n FROM bays);
