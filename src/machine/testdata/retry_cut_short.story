# A manual retry whose next attempt would come after the next occurrence is dead, so its work stays in the dead queue.
at 1000 level 7 + online w1 trade 4
at 1000 submit daily trade every=10000 retries=1 delay=3000 + tick + dispatch w1 4
at 1100 complete 2.1 exception
at 4100 tick + dispatch w1 4
at 4200 complete 4.0 exception
at 9000 retry 2.0/0 bulk + dispatch w1 4
at 9100 complete 6.1 exception
show queue dead
