-- The first revision with format 7 ran this to make the file `data`. Never make that file again.
CREATE TABLE users (id int PRIMARY KEY, team text);
INSERT INTO users VALUES (1, 'red'), (2, 'blue'), (3, 'red'), (4, NULL);
CREATE INDEX by_team ON users USING hash (team);
