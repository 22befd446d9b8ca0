package machine

import "iter"

// link is an item's place in one list. It is part of the item, so a list allocates nothing.
type link[T any] struct {
	item       *T
	list       *list[T] // nil while it is in none
	prev, next *link[T]
}

// get returns nil for a nil link.
func (k *link[T]) get() *T {
	if k == nil {
		return nil
	}
	return k.item
}

// list has its items oldest first.
type list[T any] struct {
	head, tail *link[T]
	len        int
}

func (l *list[T]) push(k *link[T], item *T) { l.insert(k, item, l.tail, nil) }

// join is push, unless the item is in the list already.
func (l *list[T]) join(k *link[T], item *T) {
	if k.list == nil {
		l.push(k, item)
	}
}

func (l *list[T]) pushFront(k *link[T], item *T) { l.insert(k, item, nil, l.head) }

func (l *list[T]) insert(k *link[T], item *T, prev, next *link[T]) {
	*k = link[T]{item: item, list: l, prev: prev, next: next}
	l.len++
	if prev == nil {
		l.head = k
	} else {
		prev.next = k
	}
	if next == nil {
		l.tail = k
	} else {
		next.prev = k
	}
}

// unlink removes the item from its list, if it is in one.
func (k *link[T]) unlink() {
	l := k.list
	if l == nil {
		return
	}
	l.len--
	if k.prev == nil {
		l.head = k.next
	} else {
		k.prev.next = k.next
	}
	if k.next == nil {
		l.tail = k.prev
	} else {
		k.next.prev = k.prev
	}
	*k = link[T]{}
}

// pop removes and returns the first item of a list that is not empty.
func (l *list[T]) pop() *T {
	item := l.head.item
	l.head.unlink()
	return item
}

// drain removes one item after the other, and passes it to goOn. If goOn enters the item again, the item keeps its
// turn, and drain stops. It reports whether the list is empty.
func (l *list[T]) drain(goOn func(*T)) bool {
	for l.len > 0 {
		k := l.head
		item := l.pop()
		goOn(item)
		if k.list == l {
			k.unlink()
			l.pushFront(k, item)
			return false
		}
	}
	return true
}

// all yields the items. The loop may add items, and remove the one that it is at.
func (l *list[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for k := l.head; k != nil; {
			next := k.next
			if !yield(k.item) {
				return
			}
			k = next
		}
	}
}
