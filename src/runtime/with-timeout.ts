/** Waits until `begin`'s argument is called, but no longer than `ms`. */
export function withTimeout(ms: number, begin: (done: () => void) => void): Promise<void> {
  return new Promise((resolve) => {
    const late = setTimeout(resolve, ms);
    begin(() => {
      clearTimeout(late);
      resolve();
    });
  });
}
