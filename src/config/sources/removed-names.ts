/** The successor of each setting name that is no longer accepted. It is used only in error messages. */
const SUCCESSORS: Readonly<Record<string, string>> = {
  waitingBytes: 'maxBufferedBytes',
  beginAlone: 'bootstrap',
  farewellSeconds: 'shutdownGraceSeconds',
  listed: 'maxListSize',
  changesUpTo: 'maxMembersForEvents',
  giveUpSeconds: 'maxRetrySeconds',
  maxHeadBytes: 'maxHeaderBytes',
  requestSeconds: 'requestTimeoutSeconds',
  onSlow: 'slowConsumerPolicy',
};

/** Returns the key among `known` that has replaced `name`. Case is ignored, because variables are in upper case. */
export function successorOf(name: string, known: readonly string[]): string | undefined {
  return Object.entries(SUCCESSORS).find(
    ([removed, successor]) => removed.toUpperCase() === name.toUpperCase() && known.includes(successor),
  )?.[1];
}
