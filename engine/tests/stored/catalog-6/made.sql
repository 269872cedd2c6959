-- The first revision with format 6 ran this to make the file `data`. The last statement failed. Never make that file again.
CREATE TABLE users (id int PRIMARY KEY, mail text, is_deleted boolean);
INSERT INTO users VALUES (1, 'Ann', false), (2, 'ann', true), (3, 'Bo', false);
CREATE UNIQUE INDEX alive ON users (lower(mail)) WHERE NOT is_deleted;
CREATE UNIQUE INDEX CONCURRENTLY failed ON users (is_deleted);
