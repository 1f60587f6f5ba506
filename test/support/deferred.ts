/** Returns a promise and the function that resolves it. Node.js 20 lacks `Promise.withResolvers`. */
export function deferred() {
  let resolve = () => {};
  const promise = new Promise((done) => {
    resolve = done;
  });
  return { promise, resolve };
}
