-- The first revision that retires prefixes ran this with the knob ddl.small_table at 0 to make the file `data`. Never make that file again.
CREATE TABLE stock (id serial PRIMARY KEY, item text);
CREATE INDEX by_item ON stock (item);
INSERT INTO stock (item) VALUES ('truncated');
TRUNCATE stock;
INSERT INTO stock (item) VALUES ('nut'), ('washer');
DROP INDEX by_item;
UPDATE stock SET item = 'bolt' WHERE item = 'washer';
CREATE UNIQUE INDEX by_item ON stock (item);
CREATE VIEW items AS SELECT item FROM stock;
