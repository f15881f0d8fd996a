// @ts-check
// The dialog in which users change their own password.
import { html } from './lit/lit-html.js';
import { ask } from './dialog.js';

export async function changeOwnPassword() {
  await ask({
    title: 'Change your password', action: 'Change password',
    fields: [
      { name: 'current', label: 'Current password', type: 'password', required: true, autocomplete: 'current-password' },
      { name: 'password', label: 'New password', type: 'password', required: true, autocomplete: 'new-password' },
      { name: 'repeated', label: 'Repeat the new password', type: 'password', required: true, autocomplete: 'new-password' },
    ],
    requests(values) {
      if (values.password !== values.repeated) throw new Error('The new passwords do not match.');
      return { method: 'PUT', path: 'trine/v1/password', body: { current_password: values.current, password: values.password } };
    },
    result: () => html`<p>Changed your password. Log in again with the new one.</p>`,
    endsSession: true,
  });
}
