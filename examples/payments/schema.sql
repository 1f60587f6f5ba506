CREATE TABLE lumesh_outbox (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  method text NOT NULL DEFAULT 'publish',
  payload jsonb NOT NULL,
  created_at timestamptz NOT NULL DEFAULT now(),
  error text);

CREATE TABLE teams (
  id text PRIMARY KEY,
  name text NOT NULL,
  -- Every transaction that changes the team's data increments its version.
  version bigint NOT NULL DEFAULT 0);

CREATE TABLE members (
  team text REFERENCES teams,
  name text,
  active boolean NOT NULL DEFAULT true,
  PRIMARY KEY (team, name));

CREATE TABLE payments (
  id integer GENERATED ALWAYS AS IDENTITY (START 1001) PRIMARY KEY,
  team text NOT NULL REFERENCES teams,
  customer text NOT NULL,
  cents integer NOT NULL,
  status text NOT NULL DEFAULT 'pending');
CREATE INDEX ON payments (team, id);

INSERT INTO teams (id, name) VALUES ('acme', 'Acme Coffee'), ('globex', 'Globex Tools');
INSERT INTO members (team, name) VALUES
  ('acme', 'ann'), ('acme', 'bob'), ('acme', 'cid'), ('globex', 'dan'), ('globex', 'eve'), ('globex', 'fay');
INSERT INTO payments (team, customer, cents, status) VALUES
  ('acme', 'Harbor Hotel', 48200, 'paid'),
  ('acme', 'Corner Bakery', 12650, 'paid'),
  ('acme', 'Station Kiosk', 7400, 'failed'),
  ('acme', 'Garden Cafe', 23175, 'paid'),
  ('acme', 'City Library', 9900, 'refunded'),
  ('acme', 'River Bistro', 31420, 'paid'),
  ('acme', 'Corner Bakery', 15800, 'pending');
