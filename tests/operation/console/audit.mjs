// The audit log.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, checkView, go, login, open, run, until } from './browser.mjs';

const { page } = await open();
const main = page.locator('main');
const name = 'audit.<img src=x>';

await login(page);
await run(page, {
  async 'an administrator finds who deleted a queue'() {
    await api('PUT', `queues/%2F/${encodeURIComponent(name)}`, { durable: true });
    await api('DELETE', `queues/%2F/${encodeURIComponent(name)}`);
    await go(page, '#/vhosts');
    await main.getByRole('link', { name: 'Audit log' }).click();
    await main.getByPlaceholder('User, operation or object').fill('audit.<img');
    const row = main.getByRole('row').filter({ hasText: 'queue.delete' }).filter({ hasText: name });
    await row.waitFor({ timeout: 30_000 });
    assert.match(await row.innerText(), /guest[^]*Succeeded/);
    assert.equal(await main.locator('img').count(), 0);
    await checkView(page, 'audit log');
    for (const [operations, shown] of [['queues', main.getByText('did you mean "queue"?')], ['user, queue.delete', row]]) {
      await main.getByLabel('Operations').fill(operations);
      await main.getByLabel('Operations').press('Enter');
      await shown.waitFor();
    }
    await main.getByLabel('Outcome').selectOption('denied');
    await main.getByText('No results for').waitFor();
  },

  async 'an export has all pages of a time range, and no formulas'() {
    const rules = Array.from({ length: 250 }, (_, i) => `exported-${i}`);
    await api('POST', 'trine/v1/acls', { effect: 'deny', user: ['=1+1'], topic: rules });
    await api('DELETE', 'trine/v1/acls?user=%3D1%2B1');
    await go(page, '#/audit?name=exported-');
    const exported = async () => {
      const [file] = await Promise.all([page.waitForEvent('download'), main.getByRole('link', { name: 'Export CSV' }).click()]);
      assert.match(file.suggestedFilename(), /^trine-audit-.*\.csv$/);
      return fs.readFileSync(await file.path(), 'utf8').trimEnd().split('\n').slice(1);
    };
    await main.getByLabel('From').fill('2020-01-01T00:00');
    await until('all records are exported', async () => (await exported()).length === 500);
    assert.ok((await exported()).every(line => line.includes(`,"'=1+1",`)));
    await main.getByRole('button', { name: 'Older' }).click();
    await main.getByRole('button', { name: 'Newest' }).waitFor();
    assert.equal((await exported()).length, 500);

    await main.getByLabel('To', { exact: true }).fill('2020-01-02T00:00');
    await main.getByText('No results for').waitFor();
    assert.deepEqual(await exported(), []);
    await main.getByLabel('From').fill('2020-01-03T00:00');
    await main.getByText('The end of the time range is before its start.').waitFor();
  },
});
