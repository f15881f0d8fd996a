package recordbatch

import _ "trine/tests/support/protocols"
