create table if not exists shop_product (
    sku text primary key,
    stock integer not null check (stock >= 0)
);

create table if not exists shop_order (
    id bigint generated always as identity primary key,
    sku text not null references shop_product deferrable initially deferred,
    quantity integer not null,
    fulfilled_at timestamptz
);

create table if not exists shop_shipment (
    id bigint generated always as identity primary key,
    order_id bigint not null references shop_order
);

create table if not exists shop_outbox (
    id uuid primary key default gen_random_uuid(),
    job text not null,
    created_at timestamptz not null default now(),
    -- Set if the cluster has rejected the job.
    error text
);

-- The relay postpones a row while its node group is full.
alter table shop_outbox add column if not exists due_at timestamptz not null default now();

create index if not exists shop_outbox_due on shop_outbox (due_at) where error is null;

insert into shop_product (sku, stock) values ('paddle', 100000) on conflict do nothing;
