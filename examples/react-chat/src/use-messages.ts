/** The messages of the open room: its last page, earlier pages on request, and live messages with their edits. */
import type { PublicationContext, StreamPosition, SubscribedContext, Subscription } from 'centrifuge';
import { useEffect, useState } from 'react';
import { request } from './use-room';

const PAGE_SIZE = 20;

export interface Message {
  /** The offset of the message's first version, which identifies and orders it. */
  readonly id: number;
  /** The offset of its current version. */
  readonly offset: number;
  readonly user: string;
  /** Empty if the message was deleted. */
  readonly text: string;
}

export interface Messages {
  readonly messages: readonly Message[];
  /** The highest offset that has been loaded. */
  readonly lastOffset: number;
  /** Null if there is no earlier page. */
  readonly loadEarlier: (() => void) | null;
}

/** Keeps the newest version of each message. A version can arrive both live and in a page. */
function merge(known: ReadonlyMap<number, Message>, publications: readonly PublicationContext[]) {
  const merged = new Map(known);
  for (const { offset = 0, data } of publications) {
    const { id = offset, user, text } = data;
    if (offset > (merged.get(id)?.offset ?? 0)) merged.set(id, { id, offset, user, text });
  }
  return merged;
}

export function useMessages(subscription: Subscription): Messages {
  const [byId, setById] = useState<ReadonlyMap<number, Message>>(new Map());
  const [wantedPage, setWantedPage] = useState<{ since?: StreamPosition }>({});
  /** The position of the oldest loaded message, if there may be earlier ones. */
  const [oldest, setOldest] = useState<StreamPosition | null>(null);

  useEffect(() => {
    const onPublication = (publication: PublicationContext) => setById((known) => merge(known, [publication]));
    // After a recovery, the missed messages arrive as publications. Otherwise the room must be loaded again.
    const onSubscribed = ({ wasRecovering, recovered }: SubscribedContext) => {
      if (!wasRecovering || recovered) return;
      setById(new Map());
      setOldest(null);
      setWantedPage({});
    };
    subscription.on('publication', onPublication).on('subscribed', onSubscribed);
    return () => void subscription.off('publication', onPublication).off('subscribed', onSubscribed);
  }, [subscription]);

  useEffect(() => {
    const readPage = () => subscription.history({ ...wantedPage, limit: PAGE_SIZE, reverse: true });
    return request(subscription, readPage, ({ publications, epoch }) => {
      setById((known) => merge(known, publications));
      setOldest(publications.length < PAGE_SIZE ? null : { epoch, offset: publications.at(-1)!.offset! });
    });
  }, [subscription, wantedPage]);

  const all = [...byId.values()];
  return {
    // The edit of an earlier message stays hidden until the page of that message is loaded.
    messages: all.filter(({ id }) => id >= (oldest?.offset ?? 0)).sort((a, b) => a.id - b.id),
    lastOffset: all.reduce((last, { offset }) => Math.max(last, offset), 0),
    loadEarlier: oldest && (() => setWantedPage({ since: oldest })),
  };
}
