// Forms that could destroy or grant more than their user means. forms_test.go fills the queue forms.backlog.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { api, checkPage, checkView, go, home, login, open, planned, run, until } from './browser.mjs';
import { fullAccess, group, offset, publish, queue, ready, topic, user } from './fixtures.mjs';

const { page, confirm, dialog, dialogRemoved, heading } = await open();
const main = page.locator('main');
const field = name => dialog.locator(`[name="${name}"]`);
const plan = dialog.locator('.plan:not(.partial)');
const error = text => dialog.getByRole('alert').getByText(text).waitFor();

/** Opens a page, and then a dialog with the keyboard. A name that ends with "…" is in the page's menu. */
async function openDialog(address, name) {
  await go(page, address);
  if (name.endsWith('…')) await main.getByText('More', { exact: true }).press('Enter');
  await main.getByRole('button', { name, exact: true }).press('Enter');
  await planned(page);
}

async function fill(values) {
  for (const [name, value] of Object.entries(values)) {
    await (await field(name).evaluate(e => e.tagName === 'SELECT') ? field(name).selectOption(value) : field(name).fill(value));
  }
}

async function submit(name) {
  await confirm(name);
  await dialogRemoved();
}

async function dismiss() {
  await page.keyboard.press('Escape');
  await dialogRemoved();
}

const asUser = (name, password, path) => fetch(home + 'api/' + path, { headers: { Authorization: 'Basic ' + btoa(`${name}:${password}`) } });

await login(page);
await run(page, {
  async 'an empty time or offset does not rewind a group, and a reset shows the previous offsets'() {
    await group('forms.readers');
    await openDialog('#/groups/forms.readers', 'Reset offsets');
    for (const to of ['', 'time', 'offset']) {
      await fill({ to });
      await confirm('Reset offsets');
      assert.equal(await plan.count(), 0);
    }
    assert.equal(await offset('forms.readers'), 3);
    await fill({ offset: '4' });
    await plan.getByText('Skips 1 message.').waitFor();
    await confirm('Reset offsets');
    await dialog.getByRole('row', { name: 'forms.readers 0 3 4' }).waitFor();
    await submit('Close');
    assert.equal(await offset('forms.readers'), 4);
  },

  async 'a policy names the queues to which it applies, and keeps a numeric routing key as text'() {
    for (const name of ['forms.orders.a', 'forms.Orders.b', 'forms.orders.c']) await queue(name);
    await api('PUT', 'policies/%2F/forms.first', { pattern: '^forms.orders.c', priority: 9, definition: { 'max-length': 9 } });
    await openDialog('#/policies', 'Create policy');
    await fill({ name: 'forms.first', pattern: '^forms\\.orders\\.', definition: 'max-lenght: 3' });
    await error('already exists');
    await fill({ name: 'forms.second ' });
    await error('Name must not start or end with a space.');
    await fill({ name: 'forms.second' });
    await error('"max-lenght" is not a setting');
    await fill({ definition: 'dead-letter-routing-key: 404', pattern: '(' });
    await error(/^invalid regular expression: missing closing/);
    await fill({ pattern: '^forms\\.orders\\.' });
    await plan.getByText(/^applies to queues: forms\.orders\.a$/).waitFor();
    await checkView(page, 'create policy');
    await submit('Create policy');
    assert.deepEqual((await api('GET', 'policies/%2F/forms.second')).definition, { 'dead-letter-routing-key': '404' });
    await heading('forms.second').waitFor();
    await main.getByRole('link', { name: 'forms.orders.a' }).waitFor();
    assert.deepEqual(await main.locator('tbody a').allTextContents(), ['forms.orders.a']);
  },

  async 'an operator policy is edited'() {
    await api('PUT', 'operator-policies/%2F/forms.cap', { pattern: '^forms\\.orders\\.a', definition: { 'max-length': 9 } });
    await go(page, '#/policies');
    await main.getByRole('link', { name: 'forms.cap' }).click();
    await main.getByRole('link', { name: 'forms.orders.a' }).waitFor();
    await main.getByRole('button', { name: 'Edit' }).click();
    await fill({ definition: 'max-length: 7' });
    await submit('Save');
    assert.deepEqual((await api('GET', 'operator-policies/%2F/forms.cap')).definition, { 'max-length': 7 });
  },

  async 'a new user gets no access, and adding permissions starts with the current ones'() {
    await openDialog('#/users', 'Create user');
    await fill({ name: 'forms.new', password: 'secret' });
    await submit('Create user');
    assert.deepEqual(await api('GET', 'users/forms.new/permissions'), []);

    await user('forms.app');
    await openDialog('#/vhosts/%2F', 'Add permissions');
    await fill({ user: 'forms.' });
    await dialog.locator('option[value="forms.app"]').waitFor({ state: 'attached' });
    await fill({ user: 'forms.app' });
    await fill({ user: 'forms.new' });
    assert.equal(await field('read').inputValue(), '');
    await fill({ user: 'forms.app', read: '(' });
    await error(/^invalid regular expression: missing closing/);
    await fill({ read: '^d' });
    await plan.getByText('Widens access').waitFor();
    await checkView(page, 'add permissions');
    await submit('Save');
    assert.deepEqual(await api('GET', 'permissions/%2F/forms.app'), { user: 'forms.app', vhost: '/', configure: '^a', write: '^b', read: '^d' });
  },

  async 'editing tags keeps the others, and the page of a blocked user says so'() {
    await user('forms.tagged', 'monitoring,policymaker,billing');
    await api('PUT', 'trine/v1/blocked-users/forms.tagged');
    await openDialog('#/users/forms.tagged', 'Edit tags');
    await dialog.getByLabel('policymaker').uncheck();
    await submit('Save');
    assert.deepEqual((await api('GET', 'users/forms.tagged')).tags.sort(), ['billing', 'monitoring']);
    await main.getByText('This user cannot log in').waitFor();
    await go(page, '#/users/forms.app');
    assert.equal(await main.getByText('This user cannot log in').count(), 0);
    await api('DELETE', 'trine/v1/blocked-users/forms.tagged');
  },

  async 'a purge asks again if many more messages have arrived'() {
    await queue('forms.purged', 5);
    await openDialog('#/queues/%2F/forms.purged', 'Delete messages…');
    await plan.getByText('Deletes 5 messages.').waitFor();
    await publish('amqp', 'forms.purged', 30);
    await confirm('Delete messages');
    await plan.getByText('Deletes 35 messages.').waitFor();
    await error('nothing was changed');
    assert.ok(await dialog.getByRole('button', { name: 'Delete messages' }).isDisabled());
    assert.equal(await ready('forms.purged'), 35);
    await checkView(page, 'purge after a conflict');
    await submit('Delete messages');
    await page.getByRole('status').getByText('Deleted 35 messages.').waitFor();
  },

  async 'a stray click or a selection keeps the input, and Enter applies only a plan that was shown'() {
    await openDialog('#/vhosts', 'Create virtual host');
    await page.keyboard.type('forms.team');
    const box = await field('name').boundingBox();
    await page.mouse.move(box.x + 100, box.y + 10);
    await page.mouse.down();
    await page.mouse.move(5, box.y + 10);
    await page.mouse.up();
    await page.mouse.click(5, 5);
    assert.equal(await field('name').inputValue(), 'forms.team');
    await field('description').evaluate(input => {
      input.value = 'A team';
      input.dispatchEvent(new Event('input'));
      input.form.requestSubmit();
    });
    await plan.getByText('A team').waitFor();
    await assert.rejects(api('GET', 'vhosts/forms.team'), /404/);
    await field('description').press('Enter');
    await heading('forms.team').waitFor();
  },

  async 'a move is canceled, says what is left, and is finished'() {
    await until('all messages are stored', async () => await ready('forms.backlog') === 300_000);
    await openDialog('#/queues/%2F/forms.backlog', 'Move messages…');
    await fill({ to: 'forms.moved' });
    // The shortest time limit makes the move need several requests on any machine.
    const requests = [];
    const second = Promise.withResolvers();
    const canceled = Promise.withResolvers();
    await page.route('**/api/trine/v1/move-messages?*', async route => {
      if (requests.push(route) === 2) {
        second.resolve();
        await canceled.promise;
      }
      await route.continue({ postData: { ...route.request().postDataJSON(), ...requests.length <= 2 && { time_limit_ms: 100 } } });
    });
    await confirm('Move messages');
    await second.promise;
    await dialog.getByText(/Moved [\d,]+ of 300,000 messages/).waitFor();
    await dialog.getByRole('button', { name: 'Cancel' }).press('Enter');
    canceled.resolve();
    await dialog.getByText('You canceled the move.').waitFor();
    const left = await ready('forms.backlog');
    await dialog.getByText(`still has ${left.toLocaleString('en-US')} ready messages`).waitFor();
    assert.deepEqual([requests.length, await ready('forms.moved')], [2, 300_000 - left]);
    await submit('Close');
    await page.unrouteAll();
    await openDialog('#/queues/%2F/forms.backlog', 'Move messages…');
    await fill({ to: 'forms.moved' });
    await submit('Move messages');
    assert.deepEqual([await ready('forms.backlog'), await ready('forms.moved')], [0, 300_000]);
    await api('DELETE', 'queues/%2F/forms.moved');
  },

  async 'a move in several requests leaves the messages that arrive meanwhile'() {
    await Promise.all([queue('forms.busy', 5), queue('forms.calm')]);
    await openDialog('#/queues/%2F/forms.busy', 'Move messages…');
    await fill({ to: 'forms.calm' });
    await page.route('**/api/trine/v1/move-messages?*', async route => { // as if its time had ended after two messages
      const first = await (await route.fetch({ url: route.request().url() + '&max_messages=2' })).json();
      await publish('amqp', 'forms.busy', 4);
      await route.fulfill({ json: { ...first, left: 3 } });
    }, { times: 1 });
    await submit('Move messages');
    assert.deepEqual([await ready('forms.busy'), await ready('forms.calm')], [4, 5]);
  },

  async 'a move into a limited queue lists what it did before it failed'() {
    await queue('forms.failed', 5);
    await queue('forms.small', 0, { 'x-max-length': 2 });
    await openDialog('#/queues/%2F/forms.failed', 'Move messages…');
    await fill({ to: 'forms.small' });
    await plan.getByText('can take only 2 of the 5 messages').waitFor();
    await confirm('Move messages');
    await dialog.locator('.partial').getByText('Move 2 messages').waitFor();
    await checkView(page, 'partial failure');
    assert.deepEqual([await ready('forms.failed'), await ready('forms.small')], [3, 2]);
    await dismiss();
  },

  async 'a change of replication states the tolerance that it results in'() {
    await topic('forms.clicks');
    await openDialog('#/topics/forms.clicks', 'Change replication…');
    await fill({ minimum: '1' });
    const stated = await plan.getByText('Will tolerate').textContent();
    assert.match(await plan.textContent(), /topic "forms.clicks" partition 0/);
    await submit('Change replication');
    const { promise, min_in_sync: minimum } = (await api('GET', 'trine/v1/streams?name=kafka/forms.clicks/0'))[0];
    assert.deepEqual([stated, minimum, promise.survives], ['Will tolerate 1 node failure.', 1, 1]);
  },

  async 'a headers exchange is bound to an exchange with arguments'() {
    await api('PUT', 'exchanges/%2F/forms.all', { type: 'fanout' });
    await api('POST', 'bindings/%2F/e/forms.all/q/forms.purged', {});
    await openDialog('#/exchanges/%2F/amq.headers', 'Add binding');
    await fill({ destination_type: 'exchange', destination: 'forms.all' });
    await dialog.getByRole('button', { name: 'Add argument' }).press('Enter');
    await page.keyboard.type('region');
    await page.keyboard.press('Tab');
    await page.keyboard.type('eu');
    await checkView(page, 'add binding');
    await submit('Bind');
    const routed = async region => (await api('POST', 'exchanges/%2F/amq.headers/publish',
      { routing_key: '', payload: 'x', payload_encoding: 'string', properties: { headers: { region } } })).routed;
    assert.deepEqual([await routed('eu'), await routed('us')], [true, false]);
  },

  async 'the exchange of a shared topic does not call its messages unroutable'() {
    await api('POST', 'trine/v1/topics', { name: 'forms.shared', partitions: 2 });
    await api('POST', 'trine/v1/shared?name=kafka/forms.shared', { with: ['amqp'] });
    await go(page, '#/exchanges/%2F/forms.shared');
    assert.doesNotMatch(await main.textContent(), /unroutable/);
    await main.getByRole('link', { name: 'Open the first partition' }).click();
    await heading('forms.shared-0').waitFor();
    await api('DELETE', 'trine/v1/topics?name=forms.shared');
  },

  async 'a shovel is edited, and keeps the settings that the form lacks'() {
    const value = { 'src-uri': 'amqp://', 'src-queue': 'forms.moved', 'dest-uri': ['amqp://'], 'dest-queue': 'forms.small', 'src-prefetch-count': 7 };
    await api('PUT', 'parameters/shovel/%2F/forms.shovel', { value });
    await openDialog('#/shovels', 'Edit forms.shovel');
    await fill({ 'dest-queue': 'forms.failed' });
    await submit('Save');
    assert.deepEqual((await api('GET', 'parameters/shovel/%2F/forms.shovel')).value, { ...value, 'dest-queue': 'forms.failed' });
    await api('DELETE', 'parameters/shovel/%2F/forms.shovel');
  },

  async 'the export of the cluster has topics, and an import into a virtual host lists no users'() {
    await go(page, '#/definitions');
    const [download] = await Promise.all([page.waitForEvent('download'), main.getByRole('button', { name: 'Download' }).click()]);
    const exported = JSON.parse(Buffer.concat(await (await download.createReadStream()).toArray()));
    assert.ok(exported.kafka_topics.some(t => t.name === 'forms.clicks'));
    const file = { users: [{ name: 'forms.ignored', password: 'x', tags: '' }], queues: [{ name: 'inbox', durable: true }] };
    await main.getByLabel('File').setInputFiles({ name: 'all.json', mimeType: 'application/json', buffer: Buffer.from(JSON.stringify(file)) });
    await main.getByLabel('Import into').selectOption('forms.team');
    await main.getByRole('button', { name: 'Preview changes' }).click();
    await plan.getByText('Create queue "inbox"').waitFor();
    assert.doesNotMatch(await plan.textContent(), /forms.ignored/);
    await submit('Import');
    await api('GET', 'queues/forms.team/inbox');
    await assert.rejects(api('GET', 'users/forms.ignored'), /404/);
  },

  async 'the plan and the buttons of a long form stay in view, and long names fit'() {
    const name = 'forms.' + 'VeryLongName'.repeat(10);
    await user(name, 'monitoring');
    await api('PUT', `user-limits/${name}/max-channels`, { value: 1 });
    await api('PUT', `policies/%2F/${name}`, { pattern: name, definition: { 'dead-letter-exchange': name } });
    await openDialog('#/queues', 'Create queue');
    await fill({ name });
    for (const summary of await dialog.locator('summary').all()) await summary.press('Enter');
    await checkView(page, 'long queue form');
    const desktop = page.viewportSize();
    for (const size of [{ width: 390, height: 844 }, { width: 1280, height: 800 }]) {
      await page.setViewportSize(size);
      await field('name').scrollIntoViewIfNeeded();
      for (const part of [plan, dialog.getByRole('button', { name: 'Create queue' })]) {
        const box = await part.boundingBox();
        assert.ok(box.y > 0 && box.y + box.height < size.height, `${JSON.stringify(box)} at a width of ${size.width}`);
      }
    }
    await page.setViewportSize(desktop);
    await submit('Create queue');
    await heading(name).waitFor();
    for (const address of [`#/users/${name}`, `#/policies/%2F/${name}`, '#/policies', '#/limits']) await checkPage(page, address);
    for (const path of ['queues/%2F/', 'policies/%2F/', 'users/']) await api('DELETE', path + name);
  },

  async 'the limits of sizes, topics and rates are added, edited and removed'() {
    const stored = async () => [...(await api('GET', 'trine/v1/limits')).items.filter(l => l.limit === 'max-bytes').map(l => [l.name, l.max]),
      ...(await api('GET', 'trine/v1/kafka/quotas')).items.map(q => [q.entity.user, q.limits.producer_byte_rate])];
    const added = [['topic', 'forms.big*', 'max-bytes', 'topic'], ['virtual host', 'forms.team', 'max-bytes', 'vhost'],
      ['user', 'forms.app', 'kafka-produce-rate', 'for-user']];
    const help = execFileSync(process.env.CONSOLE_TRINE, ['limit', '--help'], { encoding: 'utf8' });
    for (const [kind, owner, name, flag] of added) {
      await openDialog('#/limits', `Add ${kind} limit`);
      const offered = await field('name').evaluate(select => [...select.options].map(option => option.value));
      assert.deepEqual(offered.sort(), new RegExp(`^  --${flag} +(.*)`, 'm').exec(help)[1].split(', ').sort());
      await fill({ owner, name, value: '3', unit: 'GB' });
      await submit('Save');
    }
    await openDialog('#/limits', 'Edit max-bytes for forms.big*');
    assert.equal(await field('value').inputValue(), '3');
    await fill({ value: '4' });
    await submit('Save');
    assert.deepEqual(await stored(), [['forms.big*', 4e9], ['forms.team', 3e9], ['forms.app', 3e9]]);
    for (const [, owner, name] of added) {
      await openDialog('#/limits', `Remove ${name} for ${owner}`);
      await submit('Remove');
    }
    assert.deepEqual(await stored(), []);
  },

  async 'connection limits are added on all three pages, and the user of a team sees only her own'() {
    await user('forms.ann', 'policymaker', fullAccess, 'forms.team');
    for (const [address, button, values] of [['#/users/forms.ann', 'Add user limit', { value: '11' }],
      ['#/vhosts/forms.team', 'Add virtual host limit', { value: '12' }], ['#/limits', 'Add user limit', { owner: 'forms.app', value: '13' }]]) {
      await openDialog(address, button);
      await fill(values);
      await submit('Save');
      await main.getByRole('cell', { name: values.value, exact: true }).waitFor();
    }
    assert.deepEqual((await api('GET', 'user-limits/forms.app'))[0].value, { 'max-connections': 13 });
    assert.equal((await asUser('forms.ann', 'secret', 'user-limits/forms.app')).status, 404);
    await login(page, 'forms.ann', 'secret');
    await checkPage(page, '#/limits');
    assert.deepEqual(await main.locator('tbody td:first-child').allInnerTexts(), ['forms.team', 'forms.ann']);
    assert.equal(await main.getByRole('button').count(), 0);
    for (const address of ['#/policies', '#/vhosts', '#/exchanges', '#/groups', '#/transactions', '#/shovels', '#/federation']) {
      await go(page, address);
      assert.doesNotMatch(await main.textContent(), /forms\.(?!team)/, address);
    }
  },

  async 'a user who is no administrator changes her password'() {
    await page.locator('.top summary').press('Enter');
    await page.getByRole('button', { name: 'Change password…' }).press('Enter');
    await fill({ current: 'guess', password: 'changed', repeated: 'changed' });
    await confirm('Change password');
    await error('the current password is incorrect');
    assert.equal((await asUser('forms.ann', 'secret', 'whoami')).status, 200);
    await fill({ current: 'secret' });
    await confirm('Change password');
    await until('the old password is refused', async () => (await asUser('forms.ann', 'secret', 'whoami')).status === 401);
    assert.deepEqual((await (await asUser('forms.ann', 'changed', 'whoami')).json()).tags, ['policymaker']);
    const records = async () => JSON.stringify(await api('GET', 'trine/v1/audit?user=forms.ann&operation=user.set'));
    await until('both attempts are audited', async () => /"success".*"failure"/.test(await records()));
    assert.doesNotMatch(await records(), /guess|secret|"changed"/);
    await dialog.getByText('Changed your password.').waitFor();
    await submit('Close');
    await page.locator('input[name=username]').waitFor();
  },
});
