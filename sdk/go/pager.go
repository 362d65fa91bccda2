package raftsman

import (
	"context"
	"encoding/json"
	"maps"
)

// Pager reads a list page by page. Use either Next and Value, or NextPage. It is not safe for concurrent use.
type Pager[T any] struct {
	fetch  func(ctx context.Context, token string) ([]T, string, error)
	token  string
	isLast bool
	page   []T
	value  T
	err    error
}

// Next advances to the next item, and fetches a page if necessary. It returns false at the end and after an error; check [Pager.Err].
func (p *Pager[T]) Next(ctx context.Context) bool {
	for len(p.page) == 0 {
		if p.isLast || p.err != nil {
			return false
		}
		p.page, p.err = p.NextPage(ctx)
	}
	p.value, p.page = p.page[0], p.page[1:]
	return true
}

// Value returns the current item.
func (p *Pager[T]) Value() T { return p.value }

// Err returns the error that ended the iteration, if there was one.
func (p *Pager[T]) Err() error { return p.err }

// All reads the remaining items into memory.
func (p *Pager[T]) All(ctx context.Context) ([]T, error) {
	var items []T
	for p.Next(ctx) {
		items = append(items, p.value)
	}
	return items, p.err
}

// NextPage fetches one page. A page may be empty although more follow, so check [Pager.PageToken].
func (p *Pager[T]) NextPage(ctx context.Context) ([]T, error) {
	if p.isLast {
		return nil, nil
	}
	items, token, err := p.fetch(ctx, p.token)
	if err != nil {
		return nil, err
	}
	p.token, p.isLast = token, token == ""
	return items, nil
}

// PageToken identifies the page after those that were fetched. It is empty after the last page.
func (p *Pager[T]) PageToken() string { return p.token }

// list pages through the list called name in the responses of a GET route.
func list[T any](client *Client, path, name string, parameters object) *Pager[T] {
	return &Pager[T]{fetch: func(ctx context.Context, token string) (items []T, next string, err error) {
		var response map[string]json.RawMessage
		err = client.request(ctx, get(withQuery(path, maps.Clone(parameters).set("page_token", token)), name), &response)
		if data, ok := response[name]; ok && err == nil {
			err = json.Unmarshal(data, &items)
		}
		if data, ok := response["next_page_token"]; ok && err == nil {
			err = json.Unmarshal(data, &next)
		}
		return items, next, err
	}}
}
