at 0 level 2 -> switched
at 0 level 2 -> as before
at 0 level 1 -> as before
at 0 pause trade ann disk once=a -> switched
at 0 pause trade ann disk once=a -> again: switched
at 0 pause trade bob disk once=a -> refused: the sequence number or request id was already used for another request
at 0 resume trade once=b -> switched, ready trade
at 0 resume trade once=b -> again: switched
at 0 pause trade bob load -> switched
at 0 delete-group nobody once=c -> refused: node group nobody not found
at 0 delete-group nobody once=c -> again: refused: node group nobody not found
at 86400001 expire -> ok
at 86400001 pause trade ann disk once=a -> as before
at 86400001 pause trade ann disk by=ann -> as before
at 86400001 level 4 -> switched
at 86400001 resume trade once=d by=ann -> switched, ready trade
at 86400001 resume trade once=d by=bob -> again: switched
