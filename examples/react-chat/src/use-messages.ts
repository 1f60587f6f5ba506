/** The messages of the open room: its last page, earlier pages on request, and live messages with their edits. */
import type { PublicationContext, StreamPosition, SubscribedContext, Subscription } from 'centrifuge';
import { useEffect, useState } from 'react';
import { request } from './use-room';

const PAGE_SIZE = 20;
const MAX_PAGE_SIZE = 500;
const FIRST_PAGE = { limit: PAGE_SIZE };

export interface Message {
  /** The offset of the message's first version, which identifies and orders it. */
  readonly id: number;
  /** The offset of its current version. */
  readonly offset: number;
  readonly user: string;
  /** Empty if the message was deleted. */
  readonly text: string;
  /** The Unix time of the first version in milliseconds. */
  readonly at?: number;
}

export interface Messages {
  readonly messages: readonly Message[];
  /** The highest offset that has been loaded. */
  readonly lastOffset: number;
  readonly isLoading: boolean;
  /** Null if there is no earlier page, or while one is loading. */
  readonly loadEarlier: (() => void) | null;
}

/** Keeps the newest version of each message. A version can arrive both live and in a page. */
function merge(known: ReadonlyMap<number, Message>, publications: readonly PublicationContext[]) {
  const merged = new Map(known);
  for (const { offset = 0, data } of publications) {
    const { id = offset, user, text, at } = data;
    if (offset > (merged.get(id)?.offset ?? 0)) merged.set(id, { id, offset, user, text, at });
  }
  return merged;
}

export function useMessages(subscription: Subscription): Messages {
  const [byId, setById] = useState<ReadonlyMap<number, Message>>(new Map());
  /** The next page to read, or null at the start of the history. The first page has no `since`. */
  const [page, setPage] = useState<{ since?: StreamPosition; limit: number } | null>(FIRST_PAGE);
  const [wanted, setWanted] = useState(PAGE_SIZE);

  const all = [...byId.values()];
  // The edit or deletion of an earlier message stays hidden until the page of that message is loaded.
  const messages = all.filter(({ id }) => id >= (page?.since?.offset ?? 0)).sort((a, b) => a.id - b.id);
  // A page can consist of such changes, so loading continues until there are enough messages to show.
  const isLoading = page !== null && (page.since === undefined || messages.length < wanted);

  useEffect(() => {
    const onPublication = (publication: PublicationContext) => setById((known) => merge(known, [publication]));
    // After a recovery, the missed messages arrive as publications. Otherwise the room must be loaded again.
    const onSubscribed = ({ recovered }: SubscribedContext) => {
      if (recovered) return;
      setById(new Map());
      setPage(FIRST_PAGE);
      setWanted(PAGE_SIZE);
    };
    subscription.on('publication', onPublication).on('subscribed', onSubscribed);
    return () => void subscription.off('publication', onPublication).off('subscribed', onSubscribed);
  }, [subscription]);

  useEffect(() => {
    if (!isLoading) return;
    const readPage = () => subscription.history({ ...page, reverse: true });
    return request(subscription, readPage, ({ publications, epoch }) => {
      setById((known) => merge(known, publications));
      // A short page may only have reached the size limit of a response, so only an empty one marks the start.
      const offset = publications.at(-1)?.offset ?? 0;
      const hasOnlyChanges = publications.every(({ data }) => data.id !== undefined);
      const limit = hasOnlyChanges ? Math.min(2 * page.limit, MAX_PAGE_SIZE) : PAGE_SIZE;
      setPage(offset > 1 ? { since: { epoch, offset }, limit } : null);
    });
  }, [subscription, page, isLoading]);

  return {
    messages,
    lastOffset: all.reduce((last, { offset }) => Math.max(last, offset), 0),
    isLoading,
    loadEarlier: page === null || isLoading ? null : () => setWanted(messages.length + PAGE_SIZE),
  };
}
