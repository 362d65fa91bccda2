# The clock stops before the last timestamp there is, so that what ends then is still found.
at 253402207200000 submit t trade + trigger trade/t + delete trade/t + expire -> accepted 1.0, ALREADY_READY 1.0/0, DELETED 1.0, ok, ready trade, 1.0/0 is gone, 1.0 ends, more to expire
show rows
    | Group 1
