// The main tasks of the console's users, on a cluster with 10,000 queues.
import { api, checkPage, checkView, cluster, go, home, open, run, until } from './browser.mjs';

const { browser, page, confirm, dialog, heading, usable } = await open();

const stories = {
  async 'a wrong password is refused, a right one opens the page that was asked for'() {
    await page.goto(home + '#/nodes');
    await page.waitForFunction(() => document.activeElement.name === 'username');
    await usable();
    await page.keyboard.type('guest');
    await page.keyboard.press('Tab');
    await page.keyboard.type('wrong');
    await page.keyboard.press('Enter');
    await page.getByText('Invalid username or password.').waitFor();
    await page.getByLabel('Password').fill('guest');
    await page.keyboard.press('Enter');
    await heading('Nodes').waitFor();
  },

  async 'the first page is small and quick'() {
    const context = await browser.newContext({ storageState: await page.context().storageState() });
    const fresh = await context.newPage();
    const answers = [];
    fresh.on('requestfinished', r => answers.push(r.sizes()));
    const begun = Date.now();
    await fresh.goto(home);
    await fresh.locator('main[aria-busy=false]').waitFor();
    const ms = Date.now() - begun;
    fresh.removeAllListeners('requestfinished'); // the size of a later poll would be requested from a closed page
    const bytes = (await Promise.all(answers)).reduce((n, s) => n + s.responseHeadersSize + s.responseBodySize, 0);
    await context.close();
    if (bytes > 150_000 || ms > 30_000) throw new Error(`${bytes} bytes in ${ms} ms`);
    return `${answers.length} requests, ${bytes} bytes, ${ms} ms`;
  },

  async 'a queue among 10,000 is found by its name'() {
    await until('10,000 queues', async () => (await api('GET', 'trine/v1/objects?vhost=many&page_size=1')).filtered_count === 10_000);
    await page.keyboard.press('/');
    await page.keyboard.type('042.orders-17');
    await page.getByRole('option', { name: 'region-042.orders-17', selected: true }).waitFor();
    await usable();
    await page.keyboard.press('Enter');
    await heading('region-042.orders-17').waitFor();
  },

  async 'Enter in the search waits for the results'() {
    const held = new Promise(resolve => { page.route(/v1\/objects\?name=letters&/, resolve, { times: 1 }); });
    await page.keyboard.press('/');
    await page.keyboard.type('letters');
    const request = await held;
    await page.keyboard.press('Enter');
    await request.continue();
    await heading('letters').waitFor();
  },

  async 'a failed search removes the earlier results'() {
    await page.route(/v1\/objects\?name=grows&/, route => route.fulfill({ status: 500, json: { reason: 'search failed' } }), { times: 1 });
    await page.keyboard.press('/');
    await dialog.getByRole('option', { name: 'Overview' }).waitFor();
    await page.keyboard.type('grows');
    await page.keyboard.press('Enter');
    await dialog.getByRole('status').getByText(/search failed/i).waitFor();
    if (await dialog.getByRole('option').count() > 0) throw new Error('the earlier results are still listed');
    await page.keyboard.press('Escape');
    await dialog.waitFor({ state: 'hidden' });
  },

  async 'a queue that does not drain says why'() {
    await go(page, '#/queues?name=consumers:1');
    await page.getByRole('link', { name: 'grows', exact: true }).waitFor();
    await page.keyboard.press('ArrowDown'); // to the first row
    await page.keyboard.press('Enter');
    await heading('grows').waitFor();
    await page.getByText(/consumers? (is|are) slow/).first().waitFor();
  },

  async 'a published message can be read, and stays'() {
    await go(page, '#/queues/%2F/letters');
    await page.setViewportSize({ width: 390, height: 844 });
    await page.getByRole('button', { name: 'Publish' }).click();
    await usable();
    await dialog.getByLabel('Body').fill('{"to":"Ada","big":12345678901234567890}');
    await dialog.getByRole('button', { name: 'Publish' }).click();
    await dialog.waitFor({ state: 'hidden' });
    await page.setViewportSize({ width: 1440, height: 900 });
    for (const time of ['first', 'second']) {
      await go(page, '#/queues/%2F/letters?view=messages');
      if (time === 'first') await page.getByRole('button', { name: '{"to":"Ada"' }).click(); // and it stays open
      await page.getByRole('button', { name: 'Formatted' }).click();
      const text = await page.locator('.message pre').first().textContent();
      if (text !== '{\n  "to": "Ada",\n  "big": 12345678901234567890\n}') throw new Error(`the ${time} time it is ${text}`);
      await go(page, '#/queues/%2F/letters');
    }
    const { messages_ready: ready } = await api('GET', 'queues/%2F/letters');
    if (ready !== 1) throw new Error(`${ready} messages wait after looking`);
  },

  async 'the first page says what would be lost if a node failed now'() {
    await go(page, '#/');
    const table = page.getByRole('table', { name: 'If a node fails' });
    const { node } = await api('GET', 'queues/%2F/live'); // it has one copy
    const row = table.getByRole('row', { name: `Node ${node.at(-1)}` });
    await row.getByRole('link', { name: 'live' }).first().waitFor();
    if (await row.getByRole('link', { name: 'grows' }).count()) throw new Error('a queue with three copies would be lost');
  },

  async 'a queue with one replica is marked as not fault tolerant'() {
    await go(page, '#/queues/%2F/live');
    await page.locator('.head').getByText('not fault tolerant').waitFor();
    await go(page, '#/queues/%2F/letters');
    await page.locator('.head').getByText('tolerates 1 failure').waitFor();
  },

  async 'words of RabbitMQ, Kafka and RocketMQ lead to what their users look for'() {
    const found = { 'Growing queues': ['Queues and topics', 'grows'], 'Consumer groups by lag': ['Consumer groups', 'readers'],
      'Rejected requests': ['Rejected requests', 'invalid username or password'], 'Lagging replicas': ['Nodes', 'Node 3'] };
    for (const [words, name] of [['slow consumer', 'Growing queues'], ['unacked', 'Growing queues'],
      ['consumer lag', 'Consumer groups by lag'], ['consumerProgress', 'Consumer groups by lag'],
      ['access refused', 'Rejected requests'], ['sasl authentication', 'Rejected requests'], ['denied', 'Rejected requests'],
      ['unsynchronised mirrors', 'Lagging replicas'], ['under-replicated partitions', 'Lagging replicas'], ['slave fall behind', 'Lagging replicas']]) {
      await page.keyboard.press('/');
      await page.keyboard.type(words);
      await page.getByRole('option', { name, selected: true }).waitFor();
      await page.keyboard.press('Enter');
      await heading(found[name][0]).waitFor();
      await page.getByRole('row').getByText(found[name][1]).first().waitFor();
    }
  },

  async 'a shortcut works immediately after the search closes'() {
    await page.evaluate(() => document.activeElement.blur());
    await page.keyboard.press('/');
    await page.getByRole('combobox', { name: 'Search' }).evaluate(input => {
      input.closest('dialog').close();
      input.dispatchEvent(new KeyboardEvent('keydown', { key: '?', bubbles: true }));
    });
    await dialog.getByText('Show keyboard shortcuts').waitFor();
    await page.keyboard.press('Escape');
    await dialog.waitFor({ state: 'hidden' });
  },

  async 'a classic queue is replicated by a majority while clients use it'() {
    await go(page, '#/queues/%2F/live');
    await page.locator('main').getByText('More').click();
    await page.getByRole('button', { name: 'Change replication…' }).click();
    await dialog.getByLabel('Mode').selectOption({ label: 'Majority' });
    await dialog.getByText('Will tolerate 1 node failure').waitFor();
    await usable();
    await dialog.getByRole('button', { name: 'Change replication' }).click();
    await dialog.waitFor({ state: 'hidden' });
    await until('a quorum queue', async () => (await api('GET', 'queues/%2F/live')).type === 'quorum');
    await page.locator('.head').getByText('tolerates 1 failure').waitFor();
    await page.locator('.head .label', { hasText: 'classic queue' }).waitFor(); // only its replication has changed
    await page.locator('main').getByText('More').click();
    await page.getByRole('button', { name: 'Change replication…' }).click();
    await dialog.getByLabel('Mode').selectOption({ label: 'Not replicated' });
    await dialog.getByText('Deletes 2 replicas').waitFor();
    await page.keyboard.press('Escape');
    await dialog.waitFor({ state: 'hidden' });
  },

  async 'a group reads again from the first message, and sees before what comes again'() {
    await go(page, '#/groups/readers');
    await page.getByRole('button', { name: 'Reset offsets' }).click();
    await dialog.getByLabel('Reset to').selectOption('Earliest');
    await dialog.getByText('which replays 1 message').waitFor();
    await usable();
    await dialog.getByRole('button', { name: 'Reset offsets' }).click();
    await dialog.getByRole('row', { name: 'clicks 0 1 0' }).waitFor();
    await confirm('Close');
    await dialog.waitFor({ state: 'hidden' });
    await page.getByRole('table', { name: 'Partitions' }).getByRole('row', { name: /clicks 0 .*unassigned 0 8 8/ }).waitFor();
  },

  async 'messages are moved to another queue, and deleted there'() {
    await api('PUT', 'queues/%2F/archive', { durable: true, arguments: { 'x-queue-type': 'quorum' } });
    await go(page, '#/queues/%2F/letters');
    await page.locator('main').getByText('More', { exact: true }).click();
    await page.getByRole('button', { name: 'Move messages…' }).click();
    await dialog.getByLabel('Destination queue').fill('archive');
    await dialog.getByRole('button', { name: 'Move messages' }).click();
    await dialog.waitFor({ state: 'hidden' });
    await go(page, '#/queues/%2F/archive');
    await page.locator('main').getByText('More', { exact: true }).click();
    await page.getByRole('button', { name: 'Delete messages…' }).click();
    await confirm('Delete messages');
    await dialog.waitFor({ state: 'hidden' });
    const left = await Promise.all(['letters', 'archive'].map(async name => (await api('GET', 'queues/%2F/' + name)).messages_ready));
    if (left.join() !== '0,0') throw new Error(`${left} messages are left`);
  },

  async 'a shared topic opens under its AMQP name, and leads to its owner'() {
    await api('POST', 'trine/v1/shared?name=kafka/clicks', { with: ['amqp/taps'] });
    await checkPage(page, '#/queues/%2F/taps');
    await page.getByRole('link', { name: 'Messages', exact: true }).click();
    await page.getByRole('button', { name: '/cart' }).first().waitFor();
    await page.goBack();
    await page.getByRole('link', { name: 'Open clicks' }).click();
    await heading('clicks').waitFor();
  },

  async 'the overview counts the rows of the list of clients, and the list of queues has unacknowledged messages'() {
    await until('equal numbers of clients', async () => {
      await go(page, '#/connections');
      const rows = await page.locator('tbody tr').count();
      await go(page, '#/');
      return page.locator('.facts > div', { hasText: 'Clients' }).locator('dd').evaluate((dd, n) => parseInt(dd.innerText) === n, rows);
    });
    await go(page, '#/queues?name=unacked:5&sort=-unacked');
    await page.getByRole('columnheader', { name: 'Unacked' }).waitFor();
    await page.getByRole('row', { name: 'grows' }).getByRole('cell', { name: '5', exact: true }).waitFor();
  },

  async 'a drill is started and stopped'() {
    await go(page, '#/queues/%2F/letters');
    await page.getByRole('link', { name: 'Run drill' }).click();
    await dialog.getByRole('button', { name: 'Start drill' }).click();
    await heading('Durability').waitFor();
    await page.getByText('running', { exact: true }).waitFor();
    await page.getByRole('button', { name: 'Stop' }).click();
    await page.getByText('running', { exact: true }).waitFor({ state: 'hidden' });
  },

  async 'an administrator makes a user, a policy and a queue, and deletes them'() {
    await go(page, '#/users');
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog.getByLabel('Name').fill('ada');
    await dialog.getByLabel('Password').fill('secret');
    await dialog.getByLabel('Console access').selectOption('management');
    await dialog.getByLabel('Grant full access').selectOption('/');
    await dialog.getByRole('button', { name: 'Create user' }).click();
    await heading('ada').waitFor();
    await page.getByRole('row', { name: '/ .* .* .*' }).waitFor();

    await go(page, '#/queues');
    await page.getByRole('button', { name: 'Create queue' }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('short lived');
    await dialog.getByRole('button', { name: 'Create queue' }).click();
    await heading('short lived').waitFor();

    await go(page, '#/policies');
    await page.getByRole('button', { name: 'Create policy' }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('limit');
    await dialog.getByLabel('Pattern').fill('^short l');
    await dialog.getByLabel('Settings').fill('max-length: 5\noverflow: reject-publish');
    await dialog.getByLabel(/^Priority/).fill('1');
    await dialog.getByText('applies to queues: short lived').waitFor();
    await usable();
    await dialog.getByRole('button', { name: 'Create policy' }).click();
    await heading('limit').waitFor();
    const { definition } = await api('GET', 'policies/%2F/limit');
    if (definition['max-length'] !== 5 || definition.overflow !== 'reject-publish') throw new Error(JSON.stringify(definition));

    for (const [at, name, gone] of [['#/policies/%2F/limit', 'Delete policy', 'Policies'], ['#/queues/%2F/short%20lived', 'Delete queue', 'Queues and topics'],
      ['#/users/ada', 'Delete user', 'Users']]) {
      await go(page, at);
      await page.locator('main').getByText('More').click();
      await page.getByRole('button', { name: name + '…' }).click();
      await dialog.getByRole('button', { name, exact: true }).click();
      await heading(gone).waitFor();
    }
  },

  async 'definitions that Windows saved are uploaded as they are, after a look at what changes'() {
    const text = '\ufeff{\r\n"queues":[{"vhost":"/","name":"bücher","durable":true,"auto_delete":false,"arguments":{"x-max-length-bytes":9007199254740993}}]}\r\n';
    await go(page, '#/definitions');
    await page.getByLabel('File').setInputFiles({ name: 'saved.json', mimeType: 'application/json', buffer: Buffer.from(text, 'utf16le') });
    await page.getByRole('button', { name: 'Preview changes' }).click();
    await dialog.getByText('Create queue "bücher"').waitFor();
    await usable();
    await dialog.getByRole('button', { name: 'Import' }).click();
    await dialog.waitFor({ state: 'hidden' });
    await go(page, '#/queues/%2F/b%C3%BCcher');
    const made = await page.evaluate(() => fetch('api/queues/%2F/b%C3%BCcher').then(answer => answer.text()));
    if (!made.includes('"x-max-length-bytes":9007199254740993')) throw new Error(made);
  },

  async 'a node dies and comes back while somebody looks'() {
    await go(page, '#/');
    await page.getByText('The cluster is healthy').waitFor();
    await api('POST', 'trine/v1/rocketmq/topics', { name: 'parcels', queues: 2 });
    cluster('kill', 3);
    await page.getByText(/Node 3 is (down|unreachable)/).first().waitFor();
    await go(page, '#/nodes');
    await page.getByRole('row', { name: /Node.3/ }).getByText(/down|unreachable/).waitFor();
    await page.getByRole('link', { name: 'Node 3' }).click();
    await page.getByRole('table', { name: 'Lagging replicas' }).getByRole('link', { name: 'grows' }).click();
    await page.getByRole('table', { name: 'Replicas', exact: true }).getByRole('row', { name: /node 3 down/ }).waitFor();
    await go(page, '#/topics/parcels?protocol=rocketmq');
    await page.locator('.head').getByText('2 of 6 down').waitFor();
    await page.getByText('2 of 6 queues are unavailable. Waiting for node 3.').waitFor();
    await page.locator('.facts').getByText(/≥.0$/).waitFor();
    await checkView(page, 'topic partly down');
    await go(page, '#/');
    await page.locator('.notice.bad').waitFor();
    await page.getByRole('table', { name: 'Needs attention' }).getByRole('row', { name: /Outage: .*Waiting for node 3/ }).first().waitFor();
    await checkView(page, 'overview with outages');
    cluster('start', 3);
    await go(page, '#/');
    await page.getByText('The cluster is healthy').waitFor();
  },

  async 'a stalled disk, a zone and an unknown risk are named, and nothing is called safe'() {
    const causes = [{ node: 2, kind: 'disk_stalled', text: 'node 2: disk stalled for 14 s; its 31 leaderships moved' }];
    const changes = {
      '**/v1/overview': o => ({ ...o, verdict: 'degraded', causes, zones: ['east', 'west'], unanswered: [3] }),
      '**/v1/nodes?all=1': nodes => nodes.map(n => (n.node === 2 ? { ...n, causes } : n)),
      '**/v1/streams/risk?zone=*': () => ({ stops: [], stops_count: 0, loses: [], loses_count: 0, unknown: [], unknown_count: 4 }),
    };
    for (const [path, change] of Object.entries(changes)) {
      await page.route(path, async route => route.fulfill({ json: change(await (await route.fetch()).json()) }));
    }
    try {
      await go(page, '#/nodes');
      await page.getByRole('row', { name: /Node.2/ }).getByText('disk stalled').waitFor();
      await go(page, '#/');
      await page.getByText('Node 2: disk stalled for 14 s; its 31 leaderships moved.').waitFor();
      await page.getByText('missing from this page: the replicas on node 3').waitFor();
      const zone = page.getByRole('row', { name: 'Zone east' });
      await zone.getByText('unknown for 4').first().waitFor();
      if (await zone.getByText('none').count()) throw new Error('an unknown risk is shown as none');
    } finally {
      await page.unrouteAll({ behavior: 'ignoreErrors' }); // a refresh may still be in a handler
    }
  },

  async 'every page is complete in both themes, for the keyboard and for screen readers'() {
    const wrong = [];
    for (const at of ['#/', '#/queues?name=region-04+orders-17', '#/queues/%2F/live', '#/queues/%2F/letters?view=messages', '#/topics/clicks', '#/topics/payments?protocol=rocketmq', '#/exchanges',
      '#/exchanges/%2F/amq.topic', '#/groups', '#/groups/readers', '#/groups/ledger?protocol=rocketmq', '#/connections', '#/events', '#/durability?name=region-04+orders-17', '#/nodes', '#/nodes/1', '#/users',
      '#/users/guest', '#/vhosts', '#/vhosts/%2F', '#/policies', '#/policies/%2F/short', '#/limits', '#/definitions']) {
      await checkPage(page, at).catch(e => wrong.push(e.message));
    }
    if (wrong.length) throw new Error(wrong.join('\n'));
  },
};

await run(page, stories);
