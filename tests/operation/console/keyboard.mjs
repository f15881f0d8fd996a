// The console is operated with the keyboard alone. After each step, the focus must be on a visible element that shows it.
import assert from 'node:assert/strict';
import { api, home, open, planned, run, until } from './browser.mjs';
import { queue, ready } from './fixtures.mjs';

const { page, dialog, dialogRemoved, heading } = await open();
const main = page.locator('main');
const { keyboard } = page;
const hasFocus = locator => locator.and(page.locator(':focus')).waitFor();
const button = name => page.getByRole('button', { name, exact: true });

/** Presses Tab until an element has the focus, and checks each stop on the way. */
async function tabTo(locator, key = 'Tab') {
  await locator.waitFor();
  for (let stops = 0; !await locator.evaluate(e => e === document.activeElement); stops++) {
    assert.ok(stops < 60, `${key} does not reach ${locator}`);
    await keyboard.press(key);
    assert.equal(await page.evaluate(focusFault), '');
  }
}

/** Runs in the browser, and returns why the user cannot see the focus, or ''. */
function focusFault() {
  const focused = document.activeElement;
  if (focused === document.body) return ''; // the browser's own controls are next
  const { outlineStyle, outlineWidth } = getComputedStyle(focused);
  const [{ x, y, width, height }] = focused.getClientRects();
  const onTop = document.elementFromPoint(x + width / 2, y + height / 2);
  if (outlineStyle === 'none' || parseFloat(outlineWidth) < 2) return `no outline on ${focused.outerHTML}`;
  return focused.contains(onTop) ? '' : `${focused.outerHTML} is off the screen or covered`;
}

async function activate(locator, key) {
  await tabTo(locator, key);
  await keyboard.press('Enter');
}

for (let i = 0; i < 30; i++) await queue(`keys.${String(i).padStart(2, '0')}`, i === 1 ? 2 : 0);

await run(page, {
  async 'a user logs in, skips the navigation, and follows it'() {
    await page.goto(home);
    await hasFocus(page.getByLabel('Username'));
    await keyboard.type('guest');
    await tabTo(page.getByLabel('Password'));
    await keyboard.type('guest\n');
    await page.locator('main[aria-busy=false]').waitFor();
    await activate(page.getByRole('link', { name: 'Skip to content' }), 'Shift+Tab');
    await hasFocus(main);
    await activate(page.getByRole('navigation', { name: 'Main' }).getByRole('link', { name: 'Queues and topics' }), 'Shift+Tab');
    await main.getByRole('table', { name: 'Queues and topics' }).waitFor();
    await hasFocus(heading('Queues and topics'));
  },

  async 'a list is filtered and sorted, and a row is opened'() {
    await until('the list has the queues', async () => (await api('GET', 'trine/v1/objects?name=keys.')).filtered_count === 30);
    await tabTo(main.getByRole('searchbox'));
    await keyboard.type('keys.none');
    await activate(button('Clear filter'));
    await main.getByRole('table').waitFor();
    await hasFocus(heading('Queues and topics')); // the button is gone
    await tabTo(main.getByRole('searchbox'));
    await keyboard.type('keys.');
    await activate(button('Name')); // usually before the filter is applied
    await page.waitForURL(url => url.hash.includes('name=keys.') && url.hash.includes('sort=name'));
    await main.locator('tbody tr:first-child', { hasText: 'keys.00' }).waitFor();
    await hasFocus(main.locator('[aria-sort=ascending] button'));
    await tabTo(main.getByRole('link', { name: 'keys.00' }));
    await tabTo(main.getByRole('link', { name: 'keys.29' }), 'ArrowDown');
    await tabTo(main.getByRole('link', { name: 'keys.01' }), 'ArrowUp');
    await keyboard.press('Enter');
    await main.getByText('More', { exact: true }).waitFor();
    await hasFocus(heading('keys.01'));
  },

  async 'a dialog from a menu returns the focus when it is dismissed or confirmed'() {
    const more = main.locator('summary', { hasText: 'More' });
    for (const confirmed of [false, true]) {
      await activate(more);
      await activate(button('Delete messages…'));
      await planned(page);
      await hasFocus(dialog.getByLabel('to confirm'));
      await keyboard.type('keys.01');
      await keyboard.press(confirmed ? 'Enter' : 'Escape');
      await dialogRemoved();
      await hasFocus(more);
      assert.equal(await ready('keys.01'), confirmed ? 0 : 2);
    }
  },

  async 'the search opens a page, on which a form is submitted'() {
    await keyboard.press('/');
    await keyboard.type('limits\n');
    await activate(button('Add virtual host limit'));
    await hasFocus(dialog.getByLabel('Virtual host'));
    await keyboard.type('/');
    await tabTo(dialog.getByRole('combobox', { name: 'Limit' }));
    await keyboard.press('ArrowDown');
    await tabTo(dialog.getByLabel('Maximum'));
    await keyboard.type('900000');
    await dialog.locator('.plan', { hasText: 'max-queues' }).waitFor();
    await planned(page);
    await activate(dialog.getByRole('button', { name: 'Save' }));
    await dialogRemoved();
    await hasFocus(button('Add virtual host limit'));
    assert.deepEqual((await api('GET', 'vhost-limits/%2F'))[0].value, { 'max-queues': 900_000 });
  },

  async 'the focus stays in the page when its row is deleted'() {
    await activate(button('Remove max-queues for /'));
    await planned(page);
    await activate(dialog.getByRole('button', { name: 'Remove' }));
    await button('Remove max-queues for /').waitFor({ state: 'detached' });
    await hasFocus(heading('Limits'));
    assert.deepEqual(await api('GET', 'vhost-limits/%2F'), []);
  },
});
for (let i = 0; i < 30; i++) await api('DELETE', `queues/%2F/keys.${String(i).padStart(2, '0')}`);
