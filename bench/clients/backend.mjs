/** Publishes with 64 calls in flight, and prints the rate and the CPU time. Arguments: module, URL and seconds. */
const [module, url, seconds] = process.argv.slice(2);
const lumesh = new (await import(module)).Lumesh({ url });

async function measure() {
  const [start, cpu] = [performance.now(), process.cpuUsage()];
  let count = 0;
  const publisher = async () => {
    for (; performance.now() < start + seconds * 1000; count++) await lumesh.publish('news', { text: 'x'.repeat(64) });
  };
  await Promise.all(Array.from({ length: 64 }, publisher));
  const { user, system } = process.cpuUsage(cpu);
  return [(count * 1000) / (performance.now() - start), (user + system) / count];
}

// The first measurement is the warm-up.
await measure();
console.log(JSON.stringify(await measure()));
