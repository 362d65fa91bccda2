# Runs that were retried before level 7 stay listed, but a bulk retry skips them.
at 1000 online w1 trade 4 -> session 1.0
at 1000 submit once trade , hourly trade every=3600000 , never trade + tick + dispatch w1 4 -> accepted 2.0, accepted 2.1, accepted 2.2, ok, push 2.3 of 2.0/0 due 1000, push 2.4 of 2.1/0 due 1000, push 2.5 of 2.2/0 due 1000, ready trade
at 1100 complete 2.3 exception , 2.4 exception , 2.5 exception -> accepted, accepted, accepted, 2.0/0 dead, 2.1/0 dead, 2.2/0 dead
at 1200 retry 2.0/0 + retry 2.1/0 + dispatch w1 4 -> retried as 2.0/1, retried as 2.1/1, push 4.2 of 2.0/1 due 1200, push 4.3 of 2.1/1 due 1200, ready trade
at 1300 complete 4.2 success , 4.3 success -> accepted, accepted, 2.0/1 succeeded, 2.1/1 succeeded
at 2000 level 7 -> switched
show queue dead
    | [2.2/0, 2.1/0, 2.0/0]
at 2000 retry 2.0/0 bulk + retry 2.1/0 bulk + retry 2.1 + retry 2.2/0 bulk -> refused: run 2.0/0 was already retried, refused: run 2.1/0 was already retried, refused: run 2.1/0 was already retried, retried as 2.2/1, ready trade
# A one-shot job shows its retry even when the job log is gone.
at 3000 limits log=1 -> ok
at 3000 expire -> ok
at 3000 retry 2.0/0 bulk -> refused: run 2.0/0 was already retried
at 3000 dismiss 2.0/0 + dismiss 2.1/0 -> DISMISSED 2.0/0, DISMISSED 2.1/0
show queue dead
    | []
