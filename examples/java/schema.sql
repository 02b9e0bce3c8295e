-- The tables of the examples, for PostgreSQL and MySQL.
CREATE TABLE orders (id varchar(64) PRIMARY KEY, address varchar(200) NOT NULL);
INSERT INTO orders VALUES ('order-1', 'Mill Lane 1');
