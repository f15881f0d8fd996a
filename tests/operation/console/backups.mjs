// Downloading and restoring backups, including damaged files and a backup that is incomplete.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { api, checkView, cluster, go, login, open, run, until } from './browser.mjs';

const { page, confirm, dialog, heading } = await open();
const main = page.locator('main');
const button = name => main.getByRole('button', { name, exact: true });
const ready = async queue => (await api('GET', `queues/%2F/${queue}`)).messages_ready;
const messages = 12;
let backup; // the bytes of the first download

/** Submits the download dialog, and returns the download once the browser has saved it. */
async function download() {
  const started = page.waitForEvent('download');
  await dialog.getByRole('button', { name: 'Download' }).press('Enter');
  const file = await started;
  await file.path();
  return file;
}

const select = (name, buffer) => main.getByLabel('Backup file').setInputFiles({ name, buffer, mimeType: 'application/octet-stream' });

/** Restores a queue or topic from the selected file under a new name. */
async function restoreAs(name, original = 'mail[1]') {
  await button(`Restore ${original}`).click();
  await dialog.getByLabel('New name').fill(name);
  await dialog.getByRole('button', { name: 'Restore', exact: true }).click();
}

await api('PUT', 'queues/%2F/mail[1]', { durable: true, arguments: { 'x-queue-type': 'quorum' } });
await api('POST', 'trine/v1/topics', { name: 'clicks', copies: 1, partitions: 3 });
for (let i = 0; i < messages; i++) {
  await api('POST', 'trine/v1/messages', { protocol: 'amqp', name: 'mail[1]', body_base64: randomBytes(500_000).toString('base64') });
}
await login(page);
await run(page, {
  async 'the search leads to a download that the command line accepts'() {
    await page.keyboard.press('/');
    await page.keyboard.type('backup');
    await page.getByRole('option', { name: 'Backups', selected: true }).waitFor();
    await page.keyboard.press('Enter');
    await heading('Backups').waitFor();
    await button('Download backup…').press('Enter');
    const file = await download();
    assert.match(file.suggestedFilename(), /^\d{4}-.*Z\.trinebackup$/);
    await main.getByText(`Backed up 1 topic, 1 queue and ${messages} messages`).waitFor();
    const verified = JSON.parse(execFileSync(process.env.CONSOLE_TRINE, ['backup', 'verify', '--json', await file.path()]));
    assert.equal(verified.messages, messages);
    backup = fs.readFileSync(await file.path());

    const elsewhere = await fetch(`${process.env.CONSOLE_OTHER}api/trine/v1/backup/progress${new URL(file.url()).search}`,
      { headers: { Authorization: 'Basic ' + btoa('guest:guest') } });
    assert.equal((await elsewhere.json()).bytes, backup.length);
  },

  async 'a selection is downloaded, and one that matches nothing is reported'() {
    for (const [pattern, result] of [['cl*', 'Backed up 1 topic, 0 queues'], ['missing', /The backup failed: .*no topic missing/]]) {
      await button('Download backup…').click();
      await dialog.getByLabel('Scope').selectOption('some');
      await dialog.getByLabel(/^Topics/).fill(pattern);
      await dialog.getByRole('button', { name: 'Download' }).click();
      await main.getByText(result).waitFor();
    }
  },

  async 'truncated, foreign and corrupt files are refused'() {
    await select('cut', backup.subarray(0, backup.length / 2));
    await main.getByText(/Cannot restore cut: .*backup is truncated/).waitFor();
    await select('photo', randomBytes(5000));
    await main.getByText('Cannot restore photo: not a Trine backup').waitFor();
    assert.equal(await button('Restore…').count(), 0);
    const corrupt = Buffer.from(backup);
    corrupt[corrupt.length >> 1] ^= 1;
    await select('corrupt', corrupt);
    await restoreAs('never');
    await main.getByText(/The restore did not complete: corrupt backup: checksum mismatch/).waitFor();
    await assert.rejects(ready('never'), /404/);
  },

  async 'a refusal is shown before the upload'() {
    await select('whole', backup);
    await button('Restore…').click();
    await dialog.getByRole('alert').getByText(/the cluster is not empty .* or overwrite existing ones$/).waitFor();
    await page.keyboard.press('Escape');
  },

  async 'a slow restore shows its progress and can be canceled'() {
    const devtools = await page.context().newCDPSession(page);
    const throttle = uploadThroughput => devtools.send('Network.emulateNetworkConditions',
      { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput });
    await devtools.send('Network.enable');
    await throttle(50_000);
    try {
      await restoreAs('canceled');
      await main.getByText(/^[1-9].*iB of 5.7 MiB/).waitFor();
      await checkView(page, 'restore in progress');
      await button('Cancel restore').press('Enter');
      await main.getByText(/The restore did not complete: the upload was interrupted/).waitFor();
    } finally {
      await throttle(-1);
    }
  },

  async 'a topic and a queue are restored under new names'() {
    await restoreAs('clicks-copy', 'clicks');
    await main.getByText('Restored 1 topic, 0 queues').waitFor();
    await restoreAs('copy');
    await main.getByText(`Restored 0 topics, 1 queue and ${messages} messages.`).waitFor();
    await until('the restored messages', async () => await ready('copy') === messages);
  },

  async 'everything is restored over the current data'() {
    await api('DELETE', 'queues/%2F/mail[1]/contents');
    await button('Restore…').click();
    await dialog.getByLabel('Overwrite existing').check();
    await checkView(page, 'restore dialog');
    await confirm('Overwrite and restore');
    await main.getByText(`Restored 1 topic, 1 queue and ${messages} messages.`).waitFor();
    await until('the restored messages', async () => await ready('mail[1]') === messages);
  },

  async 'what a backup left out is listed after the download and before a restore'() {
    cluster('kill', 3); // it has the only replica of one partition
    await until('node 3 is down', async () => (await api('GET', 'trine/v1/nodes')).some(n => n.state === 'dead'));
    page.setDefaultTimeout(180_000); // the backup waits 30 seconds for the partition
    await button('Download backup…').click();
    const file = await download();
    const omitted = main.getByRole('listitem').getByText(/topic clicks, \d: /);
    await omitted.waitFor();
    await select('incomplete', fs.readFileSync(await file.path()));
    await omitted.nth(1).waitFor();
    await checkView(page, 'incomplete backup');
  },

  async 'a monitoring user cannot open the page'() {
    await login(page, 'viewer', 'secret');
    await go(page, '#/backups');
    await main.getByText('You do not have permission').waitFor();
  },
});
