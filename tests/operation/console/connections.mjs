// The connections of AMQP 1.0 and stream clients, which connections_test.go opens.
import { execFileSync } from 'node:child_process';
import { api, checkView, go, home, login, open, run, until } from './browser.mjs';

const { page, confirm, heading } = await open();
const main = page.locator('main');
const rows = caption => main.getByRole('table', { name: caption }).locator('tbody tr');
const client = name => rows('Connected clients').filter({ hasText: name });

/**
 * Opens a connection from the list of clients, by keyboard.
 * @param {string} name
 */
async function openConnection(name) {
  await go(page, '#/connections');
  await main.getByRole('link', { name, exact: true }).press('Enter');
  await heading(name).waitFor();
  if (name !== 'stream-publisher') await rows('Consumes').getByRole('link', { name: 'connection-events' }).waitFor();
  await main.getByRole('link', { name: 'Protocol details' }).press('Enter');
}

await login(page);
await run(page, {
  async 'the console and the command line show the wire protocol'() {
    await go(page, '#/connections');
    await client('amqp10-worker').getByText('RabbitMQ, AMQP 1.0').waitFor();
    await client('stream-consumer').getByText('RabbitMQ, stream').waitFor();
    const list = () => execFileSync(process.env.CONSOLE_TRINE, ['client', 'list', '--http', new URL(home).host], { encoding: 'utf8' });
    for (const line of [/^amqp\/1\.0 .* amqp10-worker /m, /^amqp\/stream .* stream-consumer /m]) {
      await until(`trine client list matches ${line}`, () => line.test(list()));
    }
  },

  async 'an AMQP 1.0 connection shows its sessions and links'() {
    await openConnection('amqp10-worker');
    await rows('Sessions').first().waitFor();
    await rows('Publishers').getByText('/queues/connection-events').waitFor();
    await rows('Consumers').getByText('<b>reader</b>').waitFor();
    await checkView(page, 'AMQP 1.0 connection');
  },

  async 'a stream connection shows its publishers and consumers'() {
    await openConnection('stream-publisher');
    await rows('Publishers').getByText('<b>writer</b>').waitFor();
    await openConnection('stream-consumer');
    await rows('Consumers').getByText('3', { exact: true }).waitFor();
    await checkView(page, 'stream connection');
  },

  async 'a stream lists the consumers of both protocols'() {
    await rows('Consumers').getByRole('link', { name: 'connection-events' }).press('Enter');
    await heading('connection-events').waitFor();
    await rows('Consumers').getByText('stream.subid-0').waitFor();
    await until('both consumers are counted', async () => (await api('GET', 'trine/v1/objects?name=connection-events')).items[0].consumers === 2);
    await checkView(page, 'stream with consumers');
    await rows('Consumers').filter({ hasNotText: 'stream.subid' }).getByRole('link').press('Enter');
    await heading('amqp10-worker').waitFor();
  },

  async 'a long software name gets room, and combined refusals have no user'() {
    const software = 'Pika Python Client Library 1.3.2';
    const combined = { at: Date.now(), node: 1, kind: 'refused', client: '10.0.0.9', text: 'additional rejected requests', times: 70, combined: true };
    await page.route('**/v1/clients?*', async route => {
      const list = await (await route.fetch()).json();
      await route.fulfill({ json: { ...list, items: list.items.map(c => ({ ...c, software })) } });
    });
    await page.route('**/v1/events?*', route => route.fulfill({ json: { items: [combined] } }));
    try {
      await go(page, '#/events');
      await main.getByRole('cell', { name: 'various users 10.0.0.9', exact: true }).waitFor();
      await go(page, '#/connections');
      const lines = await main.getByRole('cell', { name: software }).first().evaluate(cell => {
        const range = document.createRange();
        range.selectNodeContents(cell);
        return range.getClientRects().length;
      });
      if (lines > 2) throw new Error(`the name takes ${lines} lines`);
      await checkView(page, 'clients with long software names');
      await go(page, '#/queues');
      await checkView(page, 'list of queues');
    } finally {
      await page.unrouteAll({ behavior: 'ignoreErrors' });
    }
  },

  async 'an AMQP 1.0 connection is closed'() {
    await go(page, '#/connections');
    await client('amqp10-worker').getByRole('button').press('Enter');
    await confirm('Close connection');
    await until('it is gone', async () => !(await api('GET', 'connections')).some(c => c.container_id === 'amqp10-worker'));
  },
});
