-- The tables of a small shop. {orders} is the number of orders, and there is a customer for every ten.
CREATE TABLE customers (id int PRIMARY KEY, mail text NOT NULL, name text NOT NULL, country int NOT NULL, referrer int);
CREATE TABLE orders (
  id int PRIMARY KEY,
  customer int NOT NULL,
  placed timestamp NOT NULL,
  status text NOT NULL,
  total numeric(9, 2) NOT NULL,
  coupon int,
  url text NOT NULL
);
INSERT INTO customers
SELECT g, 'User' || g || '@example.org', 'name ' || g::bigint * 7919 % 100003, g % 40, nullif(g::bigint * 31 % ({orders} / 30), 0)
FROM generate_series(1, {orders} / 10) g;
INSERT INTO orders
SELECT g, 1 + g::bigint * 7919 % ({orders} / 10), timestamp '2024-01-01' + (g / 3) * interval '1 minute',
  CASE WHEN g % 50 = 0 THEN 'open' WHEN g % 7 = 0 THEN 'returned' ELSE 'sent' END,
  (g::bigint * 37 % 50000)::numeric / 100, CASE WHEN g % 5 = 0 THEN g::bigint * 13 % 9001 END, '/o/' || md5(g::text)
FROM generate_series(1, {orders}) g;
CREATE UNIQUE INDEX customers_mail ON customers (lower(mail));
CREATE INDEX customers_name ON customers (name);
CREATE INDEX orders_customer ON orders (customer, placed);
CREATE INDEX orders_placed ON orders (placed, id);
CREATE INDEX orders_status ON orders (status);
CREATE INDEX orders_url ON orders (url);
