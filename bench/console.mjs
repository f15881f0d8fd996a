// Prints how long a browser takes to display each list of the console, once the node's caches have expired.
import { setTimeout as sleep } from 'node:timers/promises';
import { go, login, open } from '../tests/operation/console/browser.mjs';

const cacheAge = 5_500;
const { browser, page } = await open();
await login(page);
console.log('\n| Page | First display |\n|---|---|');
for (const address of ['#/queues', '#/connections', '#/channels', '#/sessions', '#/durability']) {
  await go(page, '#/nothing'); // a page that requests nothing
  await sleep(cacheAge);
  const began = performance.now();
  await go(page, address);
  await page.locator('main tbody tr').first().waitFor();
  console.log(`| ${address} | ${Math.round(performance.now() - began)} ms |`);
}
await browser.close();
