// The stored offsets on a stream's page. storedoffsets_test.go stores one.
import { checkPage, login, open, run } from './browser.mjs';

const { page } = await open();

await login(page);
await run(page, {
  async 'a stream lists its stored offsets with their lag'() {
    await checkPage(page, '#/queues/%2F/tracked');
    await page.getByRole('row', { name: 'billing <b> 2 7' }).waitFor();
  },
});
