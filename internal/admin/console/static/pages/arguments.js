// The queue arguments that "Create queue" has a field for. `queues` has the initials of the queue types that
// accept an argument: classic, quorum and stream. A test in protocol/rabbitmq/declare compares this list with the broker's.

export const queueArguments = [
  { name: 'x-max-length', queues: 'cq', group: 'Limits', label: 'Maximum length', type: 'number', min: 0 },
  { name: 'x-max-length-bytes', queues: 'cqs', group: 'Limits', label: 'Maximum size', type: 'size' },
  { name: 'x-overflow', queues: 'cq', group: 'Limits', label: 'Overflow behavior',
    options: [['', 'Default (drop-head)'], 'drop-head', 'reject-publish', 'reject-publish-dlx'] },
  { name: 'x-message-ttl', queues: 'cq', group: 'Limits', label: 'Message TTL', type: 'duration' },
  { name: 'x-expires', queues: 'cq', group: 'Limits', label: 'Delete queue if unused for', type: 'duration', unit: 'minutes' },
  { name: 'x-max-age', queues: 's', group: 'Limits', label: 'Maximum age', placeholder: '7D',
    help: 'A number followed by Y, M, D, h, m or s.' },
  { name: 'x-stream-max-segment-size-bytes', queues: 's', group: 'Limits', label: 'Segment size', type: 'size' },

  { name: 'x-dead-letter-exchange', queues: 'cq', group: 'Dead lettering', label: 'Dead-letter exchange' },
  { name: 'x-dead-letter-routing-key', queues: 'cq', group: 'Dead lettering', label: 'Dead-letter routing key',
    help: 'Without an exchange, this is the name of the destination queue.' },
  { name: 'x-dead-letter-strategy', queues: 'q', group: 'Dead lettering', label: 'Dead-letter strategy',
    options: [['', 'Default (at-most-once)'], 'at-most-once', 'at-least-once'],
    help: 'at-least-once requires the overflow behavior reject-publish.' },
  { name: 'x-delivery-limit', queues: 'q', group: 'Dead lettering', label: 'Delivery limit', type: 'number', min: -1,
    help: 'Enter -1 for no limit.' },

  { name: 'x-max-priority', queues: 'c', group: 'Delivery', label: 'Maximum priority', type: 'number', min: 1, max: 255 },
  { name: 'x-consumer-timeout', queues: 'cq', group: 'Delivery', label: 'Consumer timeout', type: 'duration', unit: 'minutes' },
  { name: 'x-single-active-consumer', queues: 'cq', group: 'Delivery', label: 'Single active consumer', type: 'checkbox' },
  { name: 'x-consumer-disconnected-timeout', queues: 'q', group: 'Delivery', label: 'Disconnected consumer timeout', type: 'duration',
    help: 'How long the consumers of an unreachable node keep their messages.' },

  { name: 'x-delayed-retry-type', queues: 'q', group: 'Delayed retry', label: 'Messages to delay',
    options: [['', 'Default (disabled)'], 'all', 'failed', 'returned'],
    help: 'failed: after a failed delivery. returned: after any other requeue.' },
  { name: 'x-delayed-retry-min', queues: 'q', group: 'Delayed retry', label: 'Minimum delay', type: 'duration',
    help: 'Required for delayed retry. It is multiplied by the number of failed deliveries.' },
  { name: 'x-delayed-retry-max', queues: 'q', group: 'Delayed retry', label: 'Maximum delay', type: 'duration' },

  { name: 'x-quorum-initial-group-size', queues: 'q', group: 'Replication', label: 'Replicas', type: 'number', min: 1 },
  { name: 'x-initial-cluster-size', queues: 's', group: 'Replication', label: 'Replicas', type: 'number', min: 1 },
  { name: 'x-queue-leader-locator', queues: 'cqs', group: 'Replication', label: 'Leader locator',
    options: [['', 'Default (client-local)'], 'client-local', 'balanced'] },
];
