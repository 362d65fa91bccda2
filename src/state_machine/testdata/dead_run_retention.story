# Successful runs do not evict an unresolved dead run, and neither does finished_kept.
at 1000 online w1 trade 8 -> session 1.0
at 1000 limits runs=1 kept=5000 dead=60000 deadruns=3 -> ok
at 1000 submit a trade , b trade , c trade , d trade + dispatch w1 8 -> accepted 3.0, accepted 3.1, accepted 3.2, accepted 3.3, push 3.4 of 3.0/0 due 1000, push 3.5 of 3.1/0 due 1000, push 3.6 of 3.2/0 due 1000, push 3.7 of 3.3/0 due 1000, ready trade
at 1100 complete 3.4 exception , 3.5 exception , 3.6 exception , 3.7 exception -> accepted, accepted, accepted, accepted, 3.0/0 dead, 3.1/0 dead, 3.2/0 dead, 3.3/0 dead
at 1200 submit ok1 trade , ok2 trade + dispatch w1 8 -> accepted 5.0, accepted 5.1, push 5.2 of 5.0/0 due 1200, push 5.3 of 5.1/0 due 1200, ready trade
at 1300 complete 5.2 success , 5.3 success -> accepted, accepted, 5.0/0 succeeded, 5.1/0 succeeded
# The oldest of four exceeds dead_runs_max and falls under the limits of finished runs.
at 2000 expire -> ok, more to expire
show queue finished
    | [5.1/0, 3.3/0, 3.2/0, 3.1/0, 3.0/0]
at 2000 expire -> ok
show queue finished
    | [5.1/0, 3.3/0, 3.2/0, 3.1/0]
at 10000 expire -> ok
show queue finished
    | [3.3/0, 3.2/0, 3.1/0]
# So does a dismissed run. Deleting a job removes its dead run.
at 10000 dismiss 3.1/0 + delete 3.2 -> DISMISSED 3.1/0, DELETED 3.2, 3.2 ends, more to expire
at 10000 expire -> ok
show queue finished
    | [3.3/0]
# The last one exceeds dead_kept.
at 61100 expire -> ok
show queue dead
    | [3.3/0]
at 61101 expire + expire -> ok, ok, more to expire
show rows
    | Alarm 1, Group 1, NodeEvent 1, Tracker 1
