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

insert into shop_product (sku, stock) values ('paddle', 100000) on conflict do nothing;
