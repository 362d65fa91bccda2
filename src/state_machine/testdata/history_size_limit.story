# A new cluster starts with a size limit. A run counts its job's payload, its result and a fixed amount.
at 1000 online w1 trade 8 + online w2 payroll 8 -> session 1.0, session 1.2
show bytes
    | 0 of 4294967296
at 1000 submit pay payroll + dispatch w2 8 -> accepted 2.0, push 2.1 of 2.0/0 due 1000, ready payroll
at 1100 complete 2.1 success -> accepted, 2.0/0 succeeded
at 1200 submit a trade payload=0123456789 , b trade , c trade , d trade + dispatch w1 8 -> accepted 4.0, accepted 4.1, accepted 4.2, accepted 4.3, push 4.4 of 4.0/0 due 1200 payload 0123456789, push 4.5 of 4.1/0 due 1200, push 4.6 of 4.2/0 due 1200, push 4.7 of 4.3/0 due 1200, ready trade
at 1300 complete 4.4 success -> accepted, 4.0/0 succeeded
at 1400 complete 4.5 success , 4.6 success , 4.7 success -> accepted, accepted, accepted, 4.1/0 succeeded, 4.2/0 succeeded, 4.3/0 succeeded
show bytes
    | 1530 of 4294967296
# The largest group loses its oldest runs, although the other group's run is older. A row of the index may lose a part.
at 2000 limits bytes=1000 -> ok
at 2000 expire -> ok
show queue finished
    | [4.3/0, 4.2/0, 2.0/0]
show bytes
    | 912 of 1000
# A dead run counts only once it has left the dead queue.
at 3000 submit e trade retries=0 + dispatch w1 8 -> accepted 9.0, push 9.1 of 9.0/0 due 3000, ready trade
at 3100 complete 9.1 exception -> accepted, 9.0/0 dead
show bytes
    | 912 of 1000
at 3200 dismiss 9.0/0 -> DISMISSED 9.0/0
show bytes
    | 1216 of 1000
# A deleted job stops counting when its rows are purged.
at 3300 limits bytes=0 + delete 4.3 -> ok, DELETED 4.3, 4.3 ends, more to expire
at 3300 expire -> ok
show bytes
    | 912 of 0
# The runs of a periodic job do not count its payload. The job counts once, after it has ended.
at 4000 submit hourly trade every=3600000 payload=0123456789 + tick + dispatch w1 8 -> accepted 14.0, ok, push 14.1 of 14.0/0 due 4000 payload 0123456789, ready trade
at 4100 complete 14.1 success -> accepted, 14.0/0 succeeded
show bytes
    | 1088 of 0
at 4200 cancel 14.0 -> CANCELLED 14.0, 14.0 ends
show bytes
    | 1226 of 0
at 5000 limits bytes=1 -> ok
at 5000 expire -> ok
show bytes
    | 0 of 1
show rows
    | Alarm 1, Group 2, LogAge 1, NodeEvent 2, Tracker 2
