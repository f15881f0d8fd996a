package clienttest

import _ "trine/tests/support/protocols"
