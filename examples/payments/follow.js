/**
 * Keeps a page equal to the database. `load` resolves with the state and its `version`, and retries until it succeeds.
 * `apply` returns the state after one change, including its version. At most 1,000 changes wait during a load; a
 * discarded change causes another load.
 */
export async function follow(subscription, { load, apply, show }) {
  const changes = [];
  let isStale = true;
  let state, wake;
  subscription.on('subscribed', ({ recovered }) => {
    if (!recovered) isStale = true;
    wake?.();
  });
  subscription.on('publication', ({ data }) => {
    changes.push(data);
    if (changes.length > 1000) changes.shift();
    wake?.();
  });
  for (;;) {
    if (isStale) {
      isStale = false;
      state = await load();
    }
    for (const change of changes.splice(0)) {
      if (change.version === state.version + 1) state = apply(state, change);
      else if (change.version > state.version) isStale = true;
    }
    show(state);
    if (!isStale) await new Promise((resolve) => (wake = resolve));
  }
}
