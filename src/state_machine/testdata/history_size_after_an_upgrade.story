# An upgraded cluster has no size limit, and the runs that finished before level 11 count nothing.
at 1000 level 10 + online w1 trade 8 -> switched, session 1.0
at 1000 submit a trade , b trade + dispatch w1 8 -> accepted 2.0, accepted 2.1, push 2.2 of 2.0/0 due 1000, push 2.3 of 2.1/0 due 1000, ready trade
at 1100 complete 2.2 success , 2.3 success -> accepted, accepted, 2.0/0 succeeded, 2.1/0 succeeded
at 2000 level 11 -> switched
at 2000 submit c trade , d trade + dispatch w1 8 -> accepted 5.0, accepted 5.1, push 5.2 of 5.0/0 due 2000, push 5.3 of 5.1/0 due 2000, ready trade
at 2100 complete 5.2 success -> accepted, 5.0/0 succeeded
at 2200 complete 5.3 success -> accepted, 5.1/0 succeeded
at 3000 expire -> ok
show bytes
    | 608 of 0
show queue finished
    | [5.1/0, 5.0/0, 2.1/0, 2.0/0]
# They are the oldest, so they go first once the operator's limit is exceeded.
at 4000 limits bytes=400 -> ok
at 4000 expire -> ok
show bytes
    | 304 of 400
show queue finished
    | [5.1/0]
