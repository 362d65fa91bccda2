package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.function.Function;

/** A paged list of the HTTP API. An iterator fetches each page when it gets there. */
final class Pages<T> implements Iterable<T> {
    private final Function<String, Map<String, Object>> fetch;
    private final String field;
    private final Function<Map<String, Object>, T> parse;

    /** {@code fetch} maps a page token to a response, whose list {@code field} has the elements. */
    Pages(Function<String, Map<String, Object>> fetch, String field, Function<Map<String, Object>, T> parse) {
        this.fetch = fetch;
        this.field = field;
        this.parse = parse;
    }

    /** Fetches all pages of a path that already has a query. */
    static <T> List<T> all(ApiClient api, String path, String field, Function<Map<String, Object>, T> parse) {
        String first = path + "&page_size=1000";
        List<T> all = new ArrayList<>();
        new Pages<>(
                        token -> api.get(
                                token.isEmpty() ? first : first + "&page_token=" + Ids.encodePathSegment(token)),
                        field,
                        parse)
                .forEach(all::add);
        return all;
    }

    @Override
    public Iterator<T> iterator() {
        return new Iterator<T>() {
            private Iterator<Map<String, Object>> page = Collections.emptyIterator();
            private String token = "";
            private boolean isLastPage;

            @Override
            public boolean hasNext() {
                // A filtered page can be empty without being the last one.
                while (!page.hasNext() && !isLastPage) {
                    Map<String, Object> response = fetch.apply(token);
                    page = Json.objects(response, field).iterator();
                    token = Json.text(response, "next_page_token", "");
                    isLastPage = token.isEmpty();
                }
                return page.hasNext();
            }

            @Override
            public T next() {
                if (!hasNext()) {
                    throw new NoSuchElementException();
                }
                return parse.apply(page.next());
            }
        };
    }
}
