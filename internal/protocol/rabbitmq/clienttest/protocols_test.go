package clienttest

import _ "trine/tests/protocols"
