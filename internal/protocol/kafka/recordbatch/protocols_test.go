package recordbatch

import _ "trine/tests/protocols"
