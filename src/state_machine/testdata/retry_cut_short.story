# A manual retry whose next attempt would come after the next occurrence is dead, so its work stays in the dead queue.
at 1000 online w1 trade 4 -> session 1.0
at 1000 submit daily trade every=10000 retries=1 delay=3000 + tick + dispatch w1 4 -> accepted 2.0, ok, push 2.1 of 2.0/0 due 1000, ready trade
at 1100 complete 2.1 exception -> accepted
at 4100 tick + dispatch w1 4 -> ok, push 4.0 of 2.0/0 due 1000 attempt 2 retries 1 reclaims 0, ready trade
at 4200 complete 4.0 exception -> accepted, 2.0/0 dead
at 9000 retry 2.0/0 bulk + dispatch w1 4 -> retried as 2.0/1, push 6.1 of 2.0/1 due 9000 planned 1000, ready trade
at 9100 complete 6.1 exception -> accepted, 2.0/1 dead
show queue dead
    | [2.0/1]
