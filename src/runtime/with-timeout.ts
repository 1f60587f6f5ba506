/** Calls `begin`, and resolves when it calls `done` or after `ms`, whichever is first. */
export function withTimeout(ms: number, begin: (done: () => void) => void): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    begin(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}
